"""The search's oracle sees each broken promise, so that a search without faults means something."""

import json
from itertools import count, islice
from random import Random
from xml.etree.ElementTree import fromstring

import pytest

from backends.model.replace import replace
from lab import site
from search.advice import collect_advice, find_bad_advice
from search.calls import Call, Command
from search.defaults import find_longest_silence_s
from search.forecasts import find_false_warnings, list_copies, list_open_actions
from search.goals import find_broken_plan, find_unmet
from search.limits import has_arrived_before_mount, list_announced_pins
from search.oracle import Observation, find_faults
from search.reports import find_untrue_check, find_untrue_findings
from search.settings import Configuration, read_configuration
from search.spelling import draw_spelling, read_spelling, respell
from search.steps import draw_steps
from search.traits import configure, configure_late, draw_traits
from search.trial import Script

NODES = ("alpha", "bravo")
HOME = '<rsc_location id="cli-prefer-web1" rsc="web1" node="alpha" score="INFINITY"/>'
BAN = '<rsc_location id="cli-ban-web1-on-charlie" rsc="web1" node="charlie" score="-INFINITY"/>'
RECORD = {"vmferry-run": "1", "vmferry-prefers": "bravo", "vmferry-displaced": HOME}


def state(node="alpha", constraints=HOME + BAN, **meta):
    """Return a lab with one VM, which runs on this node, or on none."""
    configuration = fromstring(
        '<configuration><primitive id="web1" type="VirtualDomain"><meta_attributes/></primitive>'
        f"<constraints>{constraints}</constraints></configuration>"
    )
    for name, value in meta.items():
        pair = fromstring("<nvpair/>")
        pair.attrib = {"name": name, "value": value}
        configuration.find(".//meta_attributes").append(pair)
    places = {"web1": (node,)} if node else {}
    boot_ids = dict.fromkeys(places, "a")
    return Observation(
        places, boot_ids, read_configuration(configuration), {"alpha": []}, active=places
    )


def call(command, code, *documents, stderr=""):
    return Call(Command(command), code, "".join(f"{json.dumps(d)}\n" for d in documents), stderr)


def plan(*actions, **fields):
    needs = ("needs_allow_unchecked", "needs_allow_state_loss", "needs_allow_overfill")
    empty = {"refusal": None, "stopped": [], "overview": None, **dict.fromkeys(needs, False)}
    return {"event": "plan", **empty, "actions": list(actions), **fields}


@pytest.mark.parametrize(
    ("change", "fault", "excused_by_consent"),
    [
        ({"boot_ids": {"web1": "b"}}, "rebooted", True),
        ({"boot_ids": {}}, "stopped", True),
        ({"orders": {"alpha": [("Stop web1 ( alpha )", "web1")]}}, "scheduler ordered", True),
        ({"processes": {"web1": ("alpha", "bravo")}}, "runs on alpha and bravo", False),
        ({"configuration": state(maintenance="true").configuration}, "left behind", False),
    ],
)
def test_harm_is_a_fault(change, fault, excused_by_consent):
    after = replace(state(), **change)
    (text,) = find_faults(state(), after, "move web1 bravo", ())
    assert fault in text
    assert any(find_faults(state(), after, "move web1 bravo", ["web1"])) != excused_by_consent


@pytest.mark.parametrize(
    ("command", "after", "is_fault"),
    [
        ("move web1 bravo", state("bravo", BAN), False),
        ("move web1 bravo", state("bravo", ""), True),
        ("move web1 bravo", state("alpha", BAN), True),
        ("evacuate alpha", state("bravo", BAN), True),
        ("evacuate alpha", state("bravo", HOME.replace("alpha", "bravo") + BAN), True),
        ("ban web1 charlie --lift", state("alpha", HOME), False),
        ("ban web1 charlie --lift", state("alpha", ""), True),
        ("clear web1", state("alpha", ""), False),
    ],
)
def test_only_the_purpose_of_a_command_excuses_a_changed_constraint(command, after, is_fault):
    assert any(find_faults(state(), after, command, ())) == is_fault


def test_a_record_may_stay_only_after_a_failure_and_has_to_keep_the_home():
    moved = HOME.replace("alpha", "bravo") + BAN
    recorded = state("bravo", moved, **RECORD)
    assert any(find_faults(state(), recorded, "evacuate alpha", ()))
    assert not any(find_faults(state(), recorded, "evacuate alpha", (), unfinished=True))
    assert any(find_faults(recorded, state("bravo", BAN), "evacuate alpha", ()))


def test_the_ban_of_a_move_may_stay_only_with_its_record():
    ban = BAN.replace("charlie", "alpha").replace("/>", ' resource-discovery="always"/>')
    for record, is_fault in ((RECORD, False), ({}, True)):
        after = state("alpha", HOME + BAN + ban, **record)
        assert any(find_faults(state(), after, "move web1 bravo", (), unfinished=True)) == is_fault


@pytest.mark.parametrize(
    ("command", "reached", "missed"),
    [
        ("move web1 bravo", state("bravo"), state("alpha")),
        ("stop web1", state(None), state("alpha")),
        ("restart web1", replace(state(), boot_ids={"web1": "b"}), state()),
        ("prefer web1 alpha", state("alpha"), state("bravo")),
        ("prefer web1 alpha --lift", state("alpha", BAN), state()),
        ("clear web1", state(), state(**RECORD)),
        ("undo", state(), state("alpha", BAN)),
        ("start-cluster", state(), state(None)),
    ],
)
def test_a_goal_holds_or_is_missed(command, reached, missed):
    assert not any(find_unmet(Command(command), state(), reached))
    assert any(find_unmet(Command(command), state(), missed))


def test_only_a_vm_that_is_ordered_through_its_group_may_arrive_before_its_mount():
    def is_known(command="unstandby bravo", error="Cannot access storage file", ordered=("shop",)):
        orders = "".join(f'<rsc_order id="{each}" first="fs" then="{each}"/>' for each in ordered)
        configuration = replace(state("alpha", orders).configuration, groups={"web1": "shop"})
        failed = call(command, 1, stderr=f'vmferry: migrate_to of web1 failed on alpha: "{error}"')
        return has_arrived_before_mount(failed, configuration)

    assert is_known()
    assert not is_known(command="failback bravo")
    assert not is_known(error="operation aborted")
    assert not is_known(ordered=("shop", "web1"))


def test_a_pin_may_stay_only_after_a_failure_and_only_as_it_was_announced():
    text = "to keep web1 on alpha, vmferry had to set the constraint cli-prefer-web1 until you…"
    failed, done = (call("unstandby bravo", code, {"text": text}) for code in (1, 0))
    [pin] = list_announced_pins(failed, {"web1": ("alpha",), "web2": ("alpha",)})
    [fault] = find_faults(state("alpha", BAN), state(), "unstandby bravo", ())
    assert f"left behind {pin}" in fault
    assert not list_announced_pins(failed, {"web1": ("bravo",)})
    assert not list_announced_pins(done, {"web1": ("alpha",)})


def test_a_confirmed_plan_has_to_be_carried_out():
    migration = {"kind": "migrate", "resource": "web1", "target": "bravo"}

    def is_broken(code, node, **fields):
        ended = call("move web1 bravo", code, plan(migration, **fields))
        return any(find_broken_plan(ended, state(), state(node)))

    assert not is_broken(0, "bravo")
    assert is_broken(0, "alpha")
    assert is_broken(4, "alpha")
    assert not is_broken(4, "alpha", stopped=["web1"])


@pytest.mark.parametrize(
    ("code", "text", "running", "is_untrue"),
    [
        (1, "WARNING - lab: web1 is banned from charlie", 1, False),
        (1, "WARNING - lab: web1 is banned from bravo", 1, True),
        (2, "CRITICAL - lab: there is no disk", 1, True),
        (0, "OK - lab", 0, True),
    ],
)
def test_check_has_to_be_true(code, text, running, is_untrue):
    line = f"{text} | nodes=2 nodes_online=2 vms=1 vms_running={running} migrations=0\n"
    check = Call(Command("check"), code, line)
    assert any(find_untrue_check(check, state(), NODES)) == is_untrue


def test_doctor_may_not_call_a_sound_machine_wrong():
    finding = {"topic": "storage", "check": "disks", "code": "disks", "vm": "web1", "seen": "none"}
    for verdict, is_untrue in (("wrong", True), ("unknown", False)):
        doctor = call("doctor", 1, {"findings": [finding | {"state": verdict}]})
        assert any(find_untrue_findings(doctor, state())) == is_untrue


def test_advice_may_remove_only_the_constraints_that_it_mentions():
    line = "WARNING - lab: web1 is banned from charlie → `vmferry clear web1` | nodes=2\n"
    (advice,) = collect_advice(Call(Command("check"), 1, line), {"web1", *NODES})
    followed = call(advice.command.text, 0)
    assert advice.command.text == "clear web1"
    assert not any(find_bad_advice(advice, followed, state(), state("alpha", HOME)))
    harms = find_bad_advice(advice, followed, state(), state("alpha", ""))
    assert list(harms) == ["it removes cli-prefer-web1"]


def test_advice_that_is_refused_in_turn_is_a_fault():
    stderr = "vmferry: web1 cannot move alone: run `vmferry move web1,web2 bravo`"
    (advice,) = collect_advice(call("move web1 bravo", 4, stderr=stderr), {"web1", "web2", *NODES})
    assert any(find_bad_advice(advice, call(advice.command.text, 4), state(), state()))


def test_an_advised_option_may_not_leave_a_guest_stopped_in_place_of_a_restart():
    stderr = "vmferry: web1 stays\n  → --allow-reboot also moves what is left, with a restart"
    (advice,) = collect_advice(call("evacuate alpha", 1, stderr=stderr), {"web1", *NODES})
    followed = call(advice.command.text, 0)
    assert advice.command.text == "evacuate alpha --allow-reboot"
    assert list(find_bad_advice(advice, followed, state(), state(None))) == [
        "it leaves web1 stopped"
    ]


@pytest.mark.parametrize(
    ("kind", "roles", "is_open"),
    [
        ("migrate", {"bravo": "Started"}, False),
        ("migrate", {"alpha": "Started"}, True),
        ("migrate", {"alpha": "Stopping", "bravo": "Started"}, True),
        ("start", {"bravo": "Starting"}, True),
        ("start", {"bravo": "Promoted"}, False),
        ("promote", {"bravo": "Unpromoted"}, True),
        ("stop", {"bravo": "Stopping"}, True),
        ("stop", {}, False),
    ],
)
def test_a_planned_action_is_open_until_pacemaker_shows_its_result(kind, roles, is_open):
    ended = call("unstandby bravo", 0, plan({"kind": kind, "resource": "x:1", "target": "bravo"}))
    assert bool(list_open_actions(ended, {"x": roles})) == is_open


def test_the_start_of_the_cluster_is_open_until_each_vm_runs_somewhere():
    ended = call("start-cluster", 0, plan(starts=[{"vm": "web1", "node": "alpha"}]))
    assert list_open_actions(ended, {}) == {"start web1"}
    assert not list_open_actions(ended, {"web1": {"bravo": "Started"}})


def test_a_rolling_reboot_has_to_reboot_its_node_and_bring_the_vms_back():
    turn = {"node": "alpha", "vms": [{"vm": "web1", "fate": "moves live"}], "not_back": []}
    planned = plan(nodes=[turn], left_out=[])
    del planned["actions"]
    ended = call("rolling-reboot alpha", 0, planned)
    before, after = (replace(state(), node_boot_ids={"alpha": each}) for each in "ab")
    assert list_copies(planned) == ["web1"]
    assert not any(find_unmet(ended.command, before, after))
    assert any(find_unmet(ended.command, before, before))
    assert not any(find_broken_plan(ended, before, after))
    assert any(find_broken_plan(ended, before, state("bravo")))


@pytest.mark.parametrize(
    ("warning", "boot_id", "is_false"),
    [
        ("if the migration of db1 fails, Pacemaker also stops the guest of web1", "a", True),
        ("if the migration of db1 fails, Pacemaker also stops the guest of web1", "b", False),
        ("if the migration of db2 fails, Pacemaker also stops the guest of web1", "a", False),
        ("db1 and web1 migrate at the same time: if one migration fails, it may stop", "a", False),
    ],
)
def test_a_guest_has_to_stop_if_a_warning_says_so(warning, boot_id, is_false):
    ended = replace(call("move db1 bravo", 1, plan(warnings=[warning])), failed_copy="db1")
    after = replace(state(), boot_ids={"web1": boot_id})
    assert any(find_false_warnings(ended, state(), after)) == is_false


def test_the_oracle_reads_resources_whichever_names_are_typed():
    domains, step = {"p_a": "a", "p_ab": "ab"}, "move p_a,p_ab bravo"
    spelled = {draw_spelling(Random(seed), step, domains) for seed in range(20)}
    assert len(spelled) == 4
    for typed in spelled:
        resolved, spelling = read_spelling(typed, domains)
        assert (resolved, respell(resolved, spelling)) == (step, typed)
    assert read_spelling("adopt a --name p_a", domains)[0] == "adopt a --name p_a"


def test_a_default_removes_the_value_of_the_lab_and_lengthens_the_wait():
    configuration = fromstring(site.cib_xml(NODES)).find("configuration")
    traits = ["default ping", "default interleave", f"ping {site.WEB1}"]
    configure(configuration, traits)
    names = {each.get("name") for each in configuration.iter("nvpair")}
    assert names & {"dampen", "attempts", "interleave", "host_list"} == {"host_list"}
    assert (find_longest_silence_s(traits), find_longest_silence_s(traits[1:])) == (5, 1)


def test_drawn_traits_give_a_configuration_without_duplicate_ids():
    for seed in range(50):
        configuration = fromstring(site.cib_xml(NODES)).find("configuration")
        configuration.find("nodes").extend(
            fromstring(f'<node id="{n}" uname="{node}"/>') for n, node in enumerate(NODES)
        )
        traits = draw_traits(Random(seed), NODES)
        configure(configuration, traits)
        configure_late(configuration, traits, dict.fromkeys((*site.HOMES, site.WEB2), "alpha"))
        ids = [each.get("id") for each in configuration.iterfind(".//*[@id]")]
        references = [each.get("id") for each in configuration.iter("resource_ref")]
        assert len(ids) - len(references) == len(set(ids)), traits


@pytest.mark.parametrize(
    "words",
    [
        "hand pcs resource ",
        "hand crm resource ",
        "maintenance on, hand restart-pacemaker alpha, ",
        "hand lose alpha",
        "hand disconnect",
        "paused evacuate alpha",
        "sampled p_vm-web1 ",
        "rolling-reboot alpha --pause ",
        "ctrl-c p_vm-web1 rolling-reboot alpha",
    ],
)
def test_the_search_draws_what_operators_do_around_vmferry(words):
    vms = (site.WEB1, site.WEB2)
    places = dict.fromkeys(vms, ("alpha",))
    live = frozenset((vm, "allow-migrate", "true") for vm in vms)
    moves = ({"kind": "migrate", "resource": vm, "target": "bravo"} for vm in vms)
    preview = plan(*moves, way="VM by VM", warnings=[])

    def look():
        """Return a cluster that has changed, so that an episode may be drawn again."""
        settings = live | {("cluster", "changed", str(next(changes)))}
        return Observation(
            places, {}, Configuration(settings, vms=frozenset(vms)), {}, active=places
        )

    changes = count()
    steps = draw_steps(Random(1), NODES, ["p_fs"], look, list, lambda _: preview)
    assert words in ", ".join(islice(steps, 1000))


def test_a_printed_sequence_is_read_back():
    script = Script(2, (), ("hand fail db1 bravo", "move db1,web1 alpha --allow-reboot"))
    assert Script.parse(str(script)) == script
