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


@pytest.mark.long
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
def test_a_failed_second_migration_restarts_neither_guest(operator, aftermath, lab):
    with second_copy(operator, aftermath, lab, FAILED):
        fail_copy(lab, "web2")
    with hurried(lab):  # as advised
        operator.insist("abort", "web2", "--yes").expect(DONE)
        operator.run("clear", "web1", "--yes").expect(DONE)
    aftermath.check()
    assert lab.where("web1") == lab.where("web2") == "bravo"
