"""What blocks a guest's migration for a while: snapshots, and libvirt's jobs on its domain.

Sources: `qemuMigrationSrcIsAllowed` of libvirt 7 to 11 refuses a domain with a snapshot of any kind
or an active block job. Any other job holds the domain's lock: a migration waits 30 s for it, and
then fails.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from msgspec import Struct

from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import DOMAINS, QUIET_VIRSH, domain, name_of_domain, unanswered
from backends.domain.model import Domain
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Fix, Probe, ProbeResult, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN

NAME = "snapshots and jobs"
_MIGRATIONS = frozenset({"Outgoing migration", "Incoming migration"})
"""Jobs that the cluster state already shows."""
_SHOWN_AFTER_MS = 10_000
"""A younger migration job may have begun after the cluster state was read."""


class SnapshotsAndJobs(Struct, frozen=True):
    external: tuple[str, ...] = ()
    """Snapshots after which the disks continue in a file of their own."""
    internal: tuple[str, ...] = ()
    job: str | None = None
    """The operation, as `domjobinfo` names it."""
    block_jobs: tuple[str, ...] = ()
    """Their types, as `blockjob` names them."""
    is_migrating: bool = False
    """Whether an outgoing migration has run for more than `_SHOWN_AFTER_MS`."""


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """One session of virsh for all guests of this node. It can hang, since it asks their QEMU."""
    guests = filter(None, (domain(context, vm.id) for vm, _ in context.vms if vm.node == node))
    if commands := [command for guest in guests for command in _list_commands(guest)]:
        yield Probe.of(NAME, *QUIET_VIRSH, "; ".join((*commands, "echo ''")))


def _list_commands(guest: Domain) -> Iterator[str]:
    name = _quote(guest.name)
    questions = (
        ("external", f"snapshot-list --name --external {name}"),
        ("internal", f"snapshot-list --name --internal {name}"),
        ("job", f"domjobinfo {name}"),
        *(("block", f"blockjob {name} {_quote(d.target)} --raw") for d in guest.drives if d.target),
    )
    for kind, question in questions:
        heading = _quote(f"\n#{kind} {guest.name}\n")
        yield f"echo {heading}; {question}"


def _quote(word: str) -> str:
    """Quote a word for virsh, which splits its command string like a shell."""
    return "'{}'".format(word.replace("'", r"'\''"))


def parse(text: str) -> dict[str, SnapshotsAndJobs]:
    """Parse the output of the probe, by the name of the domain."""
    found: dict[str, dict[str, list[str]]] = {}
    lines: list[str] = []
    for line in text.splitlines():
        if line.startswith("#"):
            kind, _, name = line[1:].partition(" ")
            lines = found.setdefault(name, {}).setdefault(kind, [])
        elif line.strip():
            lines.append(line.strip())
    return {name: _held(told) for name, told in found.items() if told.get("job")}


def _held(told: Mapping[str, list[str]]) -> SnapshotsAndJobs:
    operations = [value for key, value in map(_pair, told.get("job", ())) if key == "Operation"]
    types = [line.removeprefix("type=") for line in told.get("block", ()) if "type=" in line]
    elapsed_ms = dict(map(_pair, told.get("job", ()))).get("Time elapsed", "").partition(" ")[0]
    is_old = elapsed_ms.isdecimal() and int(elapsed_ms) > _SHOWN_AFTER_MS
    return SnapshotsAndJobs(
        tuple(told.get("external", ())),
        tuple(told.get("internal", ())),
        next((operation for operation in operations if operation not in _MIGRATIONS), None),
        tuple(dict.fromkeys(types)),
        is_migrating=is_old and "Outgoing migration" in operations,
    )


def _pair(line: str) -> tuple[str, str]:
    key, _, value = line.partition(":")
    return key.strip(), value.strip()


@cached_per_context
def _answers(
    context: CheckContext,
) -> Mapping[str, tuple[ProbeResult, Mapping[str, SnapshotsAndJobs]]]:
    answers = {node: context.output(node, NAME) for node in context.nodes}
    return {node: (output, parse(output.stdout)) for node, output in answers.items()}


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, _ in context.vms:
        if vm.node is not None and context.answered(vm.node):
            output, known = _answers(context)[vm.node]
            held = known.get(name_of_domain(context, vm))
            if held is not None:
                yield from _judge_vm(context, vm, held)
                continue
            what = "its snapshots and jobs"
            seen = f"{what}: libvirt on {vm.node} did not describe its domain"
            if domain(context, vm.id) is None and not output.answered:
                output = context.output(vm.node, DOMAINS)
            if not output.ok:
                seen = unanswered(
                    Topic.STORAGE, "jobs", vm.node, what, output, MIGRATION_UNKNOWN
                ).seen
            yield Finding(
                Topic.STORAGE, "jobs", State.UNKNOWN, seen, vm=vm.id, impact=MIGRATION_UNKNOWN
            )


def _may_be_migrating(context: CheckContext, vm: VM) -> bool:
    """Return whether Pacemaker migrates the VM, or a guard or a recovery will see to its job."""
    states = (context.cluster, context.sampled or context.cluster)
    return vm.maintenance or vm.failed or any(each.migration(vm.id) for each in states)


def _judge_vm(context: CheckContext, vm: VM, held: SnapshotsAndJobs) -> Iterator[Finding]:
    name = shlex.quote(vm.domain or vm.id)
    if held.external or held.internal:
        yield _of_snapshots(vm, held, name)
    if held.job is not None:
        yield _refused(
            vm,
            f"a {held.job.lower()} job is running",
            "a migration waits 30 s for it to end, and then fails",
            f"wait for it to end; see virsh -c qemu:///system domjobinfo {name}",
            Code.RUNNING_JOB,
        )
    elif held.is_migrating and not _may_be_migrating(context, vm):
        yield _refused(
            vm,
            "libvirt runs a migration job that Pacemaker does not know of",
            'a new migration fails with "another migration job is already running"',
            f"virsh -c qemu:///system domjobabort {name}    # the guest keeps running",
        )
    elif held.block_jobs:
        yield _refused(
            vm,
            f"a job is running on a disk: {', '.join(held.block_jobs).lower()}",
            "libvirt refuses to migrate it until that has ended",
            f"wait for it to end; see virsh -c qemu:///system blockjob {name} DISK --info",
            Code.RUNNING_JOB,
        )
    elif not (held.external or held.internal):
        yield Finding(Topic.STORAGE, "jobs", State.OK, "no snapshots, no job under way", vm=vm.id)


def _of_snapshots(vm: VM, held: SnapshotsAndJobs, name: str) -> Finding:
    names = (*held.external, *held.internal)
    count = "a snapshot" if len(names) == 1 else f"{len(names)} snapshots"
    virsh = "virsh -c qemu:///system"
    lines = ["# the guest keeps running, but the snapshot is lost; let any backup finish first"]
    lines += [f"{virsh} snapshot-delete {name} {shlex.quote(each)}" for each in held.internal]
    # Nothing is merged, since the image below may be the base of other guests. Without --metadata,
    # libvirt 9 and newer would merge the overlay into it.
    for each in held.external:
        lines.append(f"{virsh} snapshot-delete {name} {shlex.quote(each)} --metadata")
    fixes = [Fix(tuple(lines), node=vm.node)]
    if held.external:
        reason = "# any overlay stays in use, so the config file has to name it"
        fixes.append(Fix((reason, shlex.join(("vmferry", "fix", vm.id)))))
    trait = f"has {count} ({', '.join(names)})"
    return Finding(
        Topic.STORAGE,
        "snapshots",
        State.WRONG,
        f"it {trait}",
        "libvirt refuses to migrate a domain with snapshots",
        vm=vm.id,
        fixes=tuple(fixes),
        impact=MIGRATION_FAILS,
        trait=trait,
    )


def _refused(vm: VM, seen: str, why: str, fix: str, code: Code = Code.JOBS) -> Finding:
    return Finding(
        Topic.STORAGE,
        "jobs",
        State.WRONG,
        seen,
        why,
        vm=vm.id,
        fixes=(Fix((fix,), node=vm.node),),
        code=code,
        impact=MIGRATION_FAILS,
    )


CHECK = Check(
    Topic.STORAGE,
    "jobs",
    judge,
    further_probes=further_probes,
    before_move=Recheck(("jobs", "snapshots"), judge, further_probes=further_probes),
    code=Code.JOBS,
    unanswered=MIGRATION_UNKNOWN,
)
