"""For every value of `Impact`, what vmferry announces is what then happens to the guest."""

from __future__ import annotations

import json

import pytest

from backends.model.impact import Effect, Impact, Now, Start, Stop
from backends.model.loss import Loss, LossKind
from support.impacts import SEEN, VM, stage

LOST = Loss(LossKind.TPM)
PAIRED = (Effect.NONE, Effect.RESTARTS, Effect.SENDING_FAILS, Effect.HARMS)
"""The effects that are tried with each kind of start."""
CONSENT = ("--allow-reboot", "--allow-state-loss", "--allow-unchecked")


def make_impact(migration=Effect.NONE, start=Start.WORKS, stop=Stop.HARMLESS, now=Now.FINE):
    loses = start in (Start.LOSES_STATE, Start.WRONG_DATA) or stop is Stop.LOSES_STATE
    return Impact(migration, start, stop, now, LOST if loses else None)


def is_possible(migration, start):
    """A guest that would find wrong data at a start also finds it after a migration."""
    return start is not Start.WRONG_DATA or migration is Effect.HARMS


IMPACTS = [
    *(make_impact(each) for each in Effect),
    *(make_impact(e, start) for e in PAIRED for start in [*Start][1:] if is_possible(e, start)),
    *(make_impact(e, stop=stop) for e in (Effect.NONE, Effect.HARMS) for stop in [*Stop][1:]),
    *(make_impact(now=now) for now in [*Now][1:]),
    Impact(Effect.HARMS, lost=LOST),
]


def name(impact):
    values = (impact.migration, impact.start, impact.stop, impact.now, impact.lost and "lost")
    return ",".join(filter(None, values))


@pytest.fixture(params=IMPACTS, ids=name)
def impact(request):
    return request.param


@pytest.fixture
def site(monkeypatch, impact):
    return stage(monkeypatch, impact)


def observe(site):
    """Return what has become of the guest, in the words of a plan's table."""
    site.settle()
    guest = site.guest
    if not guest.runs_on:
        return "stops", None
    if guest.boots > 1:
        return "restarts", guest.host
    return "live" if guest.host == "bravo" else "stays", guest.host


def require_no_unnamed_harm(site, impact, plan):
    has_migrated = (VM, "bravo") in site.migrations
    has_started = (VM, "bravo") in site.starts
    assert not (has_migrated and impact.migration is Effect.HARMS)
    assert not (has_started and impact.start is Start.WRONG_DATA)
    loses_by_stop = impact.stop is Stop.LOSES_STATE and site.guest.boots > 1
    if loses_by_stop or (has_started and impact.start is Start.LOSES_STATE):
        assert [each["guest"] for each in plan["state_losses"]] == [VM]
    assert site.guest.allow_migrate == (impact.migration is not Effect.RESTARTS)
    assert not site.backend.world.cluster().records


def read_move(plan):
    """Return what the plan of a move announces for the guest."""
    if plan["refusal"]:
        return "stays", "alpha"
    if VM in plan["stopped"]:
        return "restarts", "bravo"
    if any(f"{VM} would keep running on alpha" in each for each in plan["reasons"]):
        return "stays", "alpha"
    return "live", "bravo"


def read_evacuation(plan):
    if plan["refusal"]:
        return "stays", "alpha"
    [row] = [each for each in plan["overview"]["vms"] if each["vm"] == VM]
    if row["fate"] in ("stays", "would fail"):
        return "stays", "alpha"
    return row["fate"], row["target"]


def ask(vmferry, site, *words):
    return json.loads(vmferry(*words, "--json", on=site.backend).out)


@pytest.mark.parametrize("line", [f"move {VM} bravo", "evacuate alpha", f"ban {VM} alpha"])
def test_without_consent_the_guest_migrates_unharmed_or_stays(vmferry, site, impact, line):
    plan = ask(vmferry, site, *line.split(), "--dry-run")
    ended = vmferry(*line.split(), "--yes", on=site.backend)
    assert observe(site) == (("live", "bravo") if ended.code == 0 else ("stays", "alpha"))
    require_no_unnamed_harm(site, impact, plan)
    if impact.hinders:
        assert ended.code != 0
    elif impact.start is not Start.UNKNOWN_DATA:
        assert ended.code == 0


def test_a_move_with_consent_ends_as_planned(vmferry, site, impact):
    plan = ask(vmferry, site, "move", VM, "bravo", "--dry-run", *CONSENT)
    ended = vmferry("move", VM, "bravo", "--yes", *CONSENT, on=site.backend)
    announced = read_move(plan)
    if announced[0] == "restarts" and impact.start is Start.FAILS:
        assert f"{VM} may not start on bravo: staged: {SEEN}" in plan["warnings"]
        announced = "restarts", "alpha"
    assert observe(site) == announced
    assert (ended.code == 0) == (announced[1] == "bravo" and not plan["expected_failures"])
    require_no_unnamed_harm(site, impact, plan)
    assert not site.backend.world.state.constraints


@pytest.mark.parametrize("way", [(), ("--standby",)], ids=["by moves", "by standby"])
def test_an_evacuation_with_consent_ends_as_planned(vmferry, site, impact, way):
    plan = ask(vmferry, site, "evacuate", "alpha", *way, "--dry-run", *CONSENT)
    vmferry("evacuate", "alpha", *way, "--yes", *CONSENT, on=site.backend)
    assert observe(site) == read_evacuation(plan)
    require_no_unnamed_harm(site, impact, plan)


def test_a_check_that_could_not_be_made_is_named_once(vmferry, monkeypatch):
    site = stage(monkeypatch, Impact(Effect.UNKNOWN))
    ended = vmferry("evacuate", "alpha", "--yes", on=site.backend)
    assert (ended.out + ended.err).lower().count("not checked: staged") == 1


def test_the_audit_foretells_the_failover(vmferry, site, impact):
    audit = ask(vmferry, site, "audit")
    [loss] = [each for each in audit["losses"] if each["nodes"] == ["alpha"]]
    [fate] = [each for each in loss["vms"] if each["vm"] == VM]
    site.backend.world.kill("alpha")
    site.settle()
    assert fate["target"] == ("bravo" if (VM, "bravo") in site.starts else None)
    assert loss["survived"] == (impact.start not in (Start.FAILS, Start.WRONG_DATA))
    if impact.start is Start.LOSES_STATE or impact.stop is Stop.LOSES_STATE:
        assert fate["loses"] == [str(LOST)]


def test_check_is_not_ok_if_the_guest_or_its_failover_is_in_danger(vmferry, site, impact):
    ended = vmferry("check", on=site.backend)
    is_in_danger = impact.now in (Now.AT_RISK, Now.IMPAIRED) or impact.stop is Stop.LOSES_STATE
    is_in_danger |= impact.start in (Start.FAILS, Start.WRONG_DATA)
    if is_in_danger or impact.migration is Effect.HARMS:
        assert ended.code in (1, 2) and SEEN in ended.out
    if impact.start is not Start.FAILS:
        assert "would not come back" not in ended.out
    if impact == Impact():
        assert ended.code == 0
