"""The move of a group of two VMs ends, whatever happens during the second migration."""

from contextlib import contextmanager

import pytest

from lab.pace import held, hurried
from search.traits import configured
from support.engine.aftermath import in_maintenance
from support.engine.copies import Log, fail_copy, is_copying
from support.engine.operator import DONE, FAILED


@contextmanager
def second_copy(operator, aftermath, lab, exit_code):
    with configured(lab, ["group web1 web2"], slow=["web2"]):
        aftermath.begin()
        with operator.running("migrate", "web1", "bravo", "--yes") as move:
            with held(lab, "web2"):
                move.until(lambda: is_copying(lab, "web2"), "the second copy")
                yield move
            with hurried(lab):
                move.end().expect(exit_code)


def test_an_aborted_transition_restarts_neither_guest(operator, aftermath, lab):
    """After the bare command, any node attribute that changes now would restart web2."""
    log = Log(lab)
    with second_copy(operator, aftermath, lab, DONE) as move:
        lab.cluster.ask("attrd_updater", "--name", "weather", "--update", "rain")
        move.until(lambda: in_maintenance(lab), "the guard of web2")
        lab.cluster.ask("attrd_updater", "--name", "weather", "--delete")
    aftermath.check()
    assert {*log.list_guarded()} == {"web2"}
    assert lab.where("web1") == lab.where("web2") == "bravo"


@pytest.mark.variant
def test_a_failed_second_migration_is_repeated(operator, aftermath, lab):
    with second_copy(operator, aftermath, lab, DONE):
        fail_copy(lab, "web2")
    aftermath.check()
    assert lab.where("web1") == lab.where("web2") == "bravo"


@pytest.mark.variant
def test_an_evacuated_vm_migrates_back_if_its_primary_cannot_follow(operator, aftermath, lab):
    with configured(lab, ["order web1 web2", "colocation web1 web2 INFINITY"], slow=["web2"]):
        aftermath.begin()
        with operator.running("evacuate", "alpha", "--yes") as evacuation:
            with held(lab, "web2"):
                evacuation.until(lambda: is_copying(lab, "web2"), "the second copy")
                fail_copy(lab, "web2")
            with hurried(lab):
                evacuation.end().expect(FAILED)
        assert lab.where("web1") == lab.where("web2") == "alpha"
        aftermath.check()
