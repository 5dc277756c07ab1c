"""Real errors, missing records and casualties, as the commands tell them."""

import json

from backends.clusters.simulated import SimulatedBackend
from backends.model.commands import constraint_commands


def test_why_and_report_quote_the_real_error(vmferry):
    def failed():
        backend = SimulatedBackend(3, 12, 1, 0, "calm")
        backend.world.fail_next_migration("web1")
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        backend.world.advance(60)
        return backend

    entries = json.loads(vmferry("since", "--json", past=failed().record).out)["entries"]
    (error,) = [e["error"] for top in entries for e in (top, *top["effects"]) if e["error"]]
    assert "Broken pipe" in error["message"]
    first, *_ = vmferry("why", error["resource"].upper(), on=failed()).out.splitlines()
    assert "Broken pipe" in first and "failed: 1" not in first
    assert "Broken pipe" in vmferry("report", "-", on=failed()).out


def test_without_the_records_of_the_dc_nothing_is_claimed(vmferry):
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    dc = backend.world.state.dc
    backend.world.state.hosts[dc].alive = False
    for words in (("since",), ("why", "web1", "--at", "-1m")):
        ended = vmferry(*words, past=backend.record)
        assert ended.code == 3 and f"the records are on {dc}" in ended.out
        document = json.loads(vmferry(*words, "--json", past=backend.record).out)
        assert not document["complete"] and dc in document["missing"][0]


def test_a_lost_node_has_all_its_casualties_the_worst_first(vmferry):
    night = SimulatedBackend(4, 9, 1, 0, "night")
    down = json.loads(vmferry("why", "bravo", "--json", on=night).out)["casualties"]
    assert down[0]["vm"] == "web1" and len({each["vm"] for each in down}) == len(down) > 1
