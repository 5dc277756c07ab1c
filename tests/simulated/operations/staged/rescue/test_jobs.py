"""An abort ends libvirt's migration job, and no other."""

import pytest

from backends.model.errors import TimedOut, WorkflowFailed
from backends.model.findings import NO_ANSWER, ProbeResult
from backends.model.replace import replace
from backends.operations.supervising.rescue import jobs
from support.operations.rescues import GUARDED, fail_the_copy, is_waiting, web1
from support.operations.scripted import ABORT_JOB, ABORTING, BACKUP_JOB, COPY_JOB, GUARDING, NO_JOB
from support.operations.states import OFFLINE, PENDING_COPY, UNCLEAN, migrating, with_node, with_vm


@pytest.mark.parametrize(
    "job", [COPY_JOB, BACKUP_JOB, NO_JOB, NO_ANSWER, ProbeResult(1, COPY_JOB.stdout)]
)
async def test_abort_ends_no_job_but_a_migration_and_waits_for_that(backend, run, job):
    backend.cluster, backend.job = migrating(), job
    assert await is_waiting(jobs.end_copy(run, web1(backend), "alpha")) is (job != COPY_JOB)
    assert backend.sent == ([ABORT_JOB] if job == COPY_JOB else [])


async def test_abort_is_repeated_and_fails_if_the_copy_never_ends(backend, run):
    backend.cluster, backend.job, backend.job_after_abort = migrating(), COPY_JOB, COPY_JOB
    backend.after(ABORT_JOB)
    with pytest.raises(WorkflowFailed):
        await jobs.end_copy(run, web1(backend), "alpha")
    assert len(backend.sent) > 1


@pytest.mark.parametrize(("job", "waits"), [(NO_ANSWER, True), (NO_JOB, False)])
async def test_unconfirmed_abort_counts_only_once_the_job_is_gone(backend, run, job, waits):
    def lose_the_answer(_):
        raise TimedOut("no answer")

    backend.cluster, backend.job, backend.job_after_abort = migrating(), COPY_JOB, job
    backend.after(ABORT_JOB, lose_the_answer)
    assert await is_waiting(jobs.end_copy(run, web1(backend), "alpha")) is waits


MONITOR = replace(PENDING_COPY, task="monitor")
FORGOTTEN = with_vm(GUARDED, history=(MONITOR,))


@pytest.mark.parametrize(
    ("cluster", "intent", "job", "aborts"),
    [
        (FORGOTTEN, ABORTING, COPY_JOB, True),
        (FORGOTTEN, ABORTING, BACKUP_JOB, False),
        (FORGOTTEN, GUARDING, COPY_JOB, False),
        (with_vm(GUARDED, history=(replace(MONITOR, node="bravo"),)), ABORTING, COPY_JOB, False),
        (with_vm(GUARDED, history=(replace(MONITOR, status=0),)), ABORTING, COPY_JOB, False),
        (migrating(), ABORTING, COPY_JOB, False),
        (with_node(FORGOTTEN, "alpha", **UNCLEAN), ABORTING, COPY_JOB, False),
        (with_node(FORGOTTEN, "bravo", **OFFLINE), GUARDING, COPY_JOB, True),
    ],
)
async def test_forgotten_copy_is_aborted_on_request_or_without_a_target(
    backend, run, cluster, intent, job, aborts
):
    backend.cluster, backend.job = cluster, job
    await jobs.abort_forgotten_job(run, intent)
    assert bool(backend.sent) is aborts


async def test_abort_notices_that_the_copy_has_ended_by_itself(backend, run):
    backend.cluster = migrating()
    backend.on_refresh(fail_the_copy)
    assert not await is_waiting(jobs.end_copy(run, web1(backend), "alpha"))
    assert not backend.sent
