"""One sequence of steps on a lab of its own, each of them judged."""

from __future__ import annotations

import os
import re
import shutil
import signal
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from dataclasses import asdict, dataclass, field, replace
from math import inf
from pathlib import Path
from random import Random
from subprocess import TimeoutExpired
from xml.etree.ElementTree import tostring

from lab import Lab
from lab.cib import VM
from lab.pace import ENDLESS_MIB_PER_S, UNLIMITED_MIB_PER_S, restart_as
from lab.reset import REPLACE
from lab.system import LabError
from search.advice import Advice, collect_advice, find_bad_advice
from search.bare import find_bare_way, is_needed
from search.calls import CONSENT, FAILED, INTERRUPTED, REFUSED, Call, Command
from search.colleague import BOOT, DISCONNECT, HAND, LOSE, do_by_hand
from search.copies import set_speed
from search.defaults import find_longest_silence_s, prepare_nodes
from search.desk import OPERATOR, Desk
from search.forecasts import (
    find_false_warnings,
    has_left_away_as_foretold,
    list_endangered,
    list_open_actions,
)
from search.goals import find_broken_plan, find_unmet
from search.limits import has_arrived_before_mount, list_announced_pins, may_lose_storage
from search.logbook import Logbook
from search.oracle import Observation, find_faults, observe, read_log, read_roles
from search.reports import find_untrue_check, find_untrue_findings
from search.severing import Severing, read_cib, sever
from search.spelling import read_spelling
from search.steps import (
    ABANDONED,
    ADVISED,
    COLLEAGUE,
    FAILING,
    FAILING_BACK,
    MISHAPS,
    PAUSED,
    SAMPLED,
    SEVERED,
    draw_steps,
)
from search.traits import (
    BUSY,
    REMOTE,
    SITE,
    configure,
    configure_late,
    draw_traits,
    other_resources,
)
from search.witness import NoWitness, Sample, Witness, call_witness
from support.paths import PROGRAM
from support.statements.record import Kind
from support.waiting import PATIENCE_S

ABANDONED_WITHIN_S = 60
NODES = ("alpha", "bravo", "charlie")


@dataclass(frozen=True)
class Script:
    """All that it takes to repeat a trial. As text: `NODES | TRAIT, … | STEP, …`."""

    nodes: int
    traits: tuple[str, ...]
    steps: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.nodes} | {', '.join(self.traits)} | {', '.join(self.steps)}"

    @classmethod
    def parse(cls, text: str) -> Script:
        nodes, traits, steps = (
            tuple(filter(None, map(str.strip, part.split(", ")))) for part in text.split("|")
        )
        return cls(int(*nodes), traits, steps)


@dataclass(frozen=True)
class Fault:
    """A step that has broken promises."""

    script: Script
    """It ends with that step."""
    complaints: tuple[str, ...]
    evidence: str = field(repr=False)
    """What vmferry and Pacemaker said during the step."""

    @property
    def kinds(self) -> set[str]:
        return {complaint.partition(":")[0].split()[0] for complaint in self.complaints}

    @property
    def gists(self) -> set[str]:
        return set(map(_drop_times, self.complaints))

    def __str__(self) -> str:
        return "\n  ".join((*self.complaints, f"make test-search REPLAY='{self.script}'"))


def _drop_times(complaint: str) -> str:
    return re.sub(r"-?[\d.]+ s\b|\bnow\b", "", complaint)


@dataclass
class Result:
    script: Script
    operations: list[tuple[str, int, str]] = field(default_factory=list)
    """Each step with a command of vmferry, its exit code, and its last words."""
    faults: list[Fault] = field(default_factory=list)
    warned: int = 0
    """How many guests the failed copy of another VM has restarted, as the plan had warned."""
    transcript: list[str] = field(default_factory=list)


def search(
    seed: int,
    operations: int,
    program: Path = PROGRAM,
    mishaps: bool = False,
    chosen: Script | None = None,
) -> Result:
    """`chosen`: the nodes and traits, in place of drawn ones."""
    random = Random(seed)
    nodes = NODES[: chosen.nodes if chosen else random.choice((3, 3, 2))]
    traits = chosen.traits if chosen else draw_traits(random, nodes)
    with _begin(Script(len(nodes), tuple(traits)), program) as trial:
        others = other_resources(traits)
        look, listen = (lambda: trial.state), (lambda: trial.advice)
        steps = draw_steps(random, nodes, others, look, listen, trial.preview, mishaps=mishaps)
        return trial.take_all(steps, operations)


def replay(script: Script, program: Path = PROGRAM, *, with_witness: bool = True) -> Result:
    """`with_witness`: also judge what vmferry says. That compares times, so it needs a machine that
    is not busy with other labs."""
    with _begin(replace(script, steps=()), program, with_witness) as trial:
        return trial.take_all(iter(script.steps))


def shorten(fault: Fault, program: Path) -> Fault:
    """The same fault with only the last steps, and without the traits that it does not need."""

    def retry(**parts: Sequence[str]) -> Fault | None:
        faults = replay(replace(fault.script, **parts), program).faults
        return next((each for each in faults if each.gists & fault.gists), None)

    steps = fault.script.steps
    tails = (retry(steps=steps[-count:]) for count in (1, 2, 3, 6) if count < len(steps))
    fault = next(filter(None, tails), fault)
    for trait in fault.script.traits:
        if trait != SITE:
            fault = retry(traits=tuple(t for t in fault.script.traits if t != trait)) or fault
    return fault


@contextmanager
def _begin(script: Script, program: Path, with_witness: bool = True) -> Iterator[_Trial]:
    base, is_site = f"search-{os.getpid()}", SITE in script.traits
    remote = sum(trait.startswith(REMOTE) for trait in script.traits)
    with Lab.up(script.nodes, base=base, owner=os.getpid(), is_site=is_site, remote=remote) as lab:
        lab.enter_network()
        lab.wait_guests()
        prepare_nodes(lab, script.traits)
        desk = Desk(lab, program)
        with Logbook(lab) as logbook:
            called = call_witness(desk, logbook) if with_witness else nullcontext(NoWitness())
            with called as witness:
                yield _Trial(desk, script, logbook, witness)


def _find_last_try(calls: Sequence[Call]) -> Call:
    """Return the step's own call, or the last one that repeats its command."""
    return [call for call in calls if call.command == calls[0].command][-1]


class _Trial:
    def __init__(self, desk: Desk, script: Script, logbook: Logbook, witness: Witness) -> None:
        lab = desk.lab
        self._lab, self._desk, self._logbook, self._witness = lab, desk, logbook, witness
        self._quiet_s = 0.3 + find_longest_silence_s(script.traits)
        self._names = {*lab.nodes, *lab.domains, *lab.domains.values(), "mail"}
        self._names.update(other_resources(script.traits))
        self.result = Result(script)
        self.advice: list[Advice] = []
        """What vmferry has suggested after the last step."""
        self._undone_to: Observation | None = None
        """The state before the last step, if `undo` has to bring it back."""
        self._started_to: Observation | None = None
        """The state before the cluster was shut down."""
        self._late: list[str] = []
        """The planned actions of this step that came after their command had exited."""
        self._reports: list[Call] = []
        self._reported: Observation | None = None
        self._samples: list[Sample] = []
        """Those that were taken during this step."""
        self._severing: Severing | None = None
        """The loss of a target during this step."""
        self._add_traits(script.traits)
        self.state = observe(lab)
        witness.read_header()
        logbook.begin()
        for vm in self.state.failed:
            logbook.note(Kind.FAILED, vm)  # Pacemaker still remembers it.

    def preview(self, command: str) -> dict | None:
        plans = self._desk.run(Command(f"{command} --dry-run")).plans
        return plans[-1] if plans else None

    def take_all(self, steps: Iterator[str], operations: float = inf) -> Result:
        """Take steps until so many commands have run. Then judge the history as a whole."""
        try:
            while len(self.result.operations) < operations and (step := next(steps, None)):
                self._take(step)
            complaints = list(self._witness.judge_history(self.state, is_last=True))
        except (AssertionError, LabError, TimeoutExpired) as error:
            complaints = [f"stuck: {error}"]
        self._complain(complaints, (), dict.fromkeys(self._lab.nodes, 0))
        return self.result

    def _take(self, typed: str) -> None:
        """Run and judge a step. The oracle gets it with the names of resources."""
        lab, result = self._lab, self.result
        first, _, rest = typed.partition(" ")
        advice = next((each for each in self.advice if each.command.text == rest), None)
        if (first == ADVISED and not advice) or ("undo" in typed.split() and not self._undone_to):
            return
        result.script = replace(result.script, steps=(*result.script.steps, typed))
        step, spelling = read_spelling(typed, lab.domains)
        self._desk, self._late = replace(self._desk, spelling=spelling), []
        logged = {node: len(read_log(lab, node)) for node in lab.nodes}
        self._desk.log.write_text("")
        self._logbook.who = "root" if first == HAND else None
        self._logbook.is_planned = first != HAND
        if first == HAND:
            self._complain(list(self._do_by_hand(step)), (), logged)
            return
        witness, before, printed = self._witness, self.state, lab.consoles.sizes()
        at_rest = self._sample_at_rest() if first == SAMPLED else None
        began, header, self._samples = time.time(), witness.read_header(), []
        self._severing = None
        calls = self._call(step)
        self._wait_idle()
        self.state = observe(lab)
        reports = self._ask_for_reports()
        complaints = [
            *self._judge_harm(step, calls, before, began),
            *(f"guest: two guests of {vm} ran" for vm in lab.consoles.ran_twice(printed)),
            *self._judge_result(step, calls, before),
            *self._late,
            *(self._severing.list_faults() if self._severing else ()),
            *(f"state: {each}" for each in find_untrue_check(reports[0], self.state, lab.nodes)),
            *(f"state: {each}" for each in find_untrue_findings(reports[1], self.state)),
        ]
        if first == ADVISED:
            complaints += self._judge_advice(advice, calls[0], before, reports)
        if all(call.code == 0 for call in calls) and not step.startswith(MISHAPS):
            complaints += witness.judge_headers(began, header)
            for sample in self._samples:
                checks = (at_rest.check, reports[0])
                complaints += witness.judge_sample(sample, checks, at_rest.audit)
        if at_rest:
            complaints += witness.judge_failover(at_rest.audit, at_rest.start)
        if self.state != before:
            complaints += witness.judge_history(self.state)
        self._remember(step, calls, reports, before)
        self._complain(complaints, (*calls, *reports), logged)

    def _complain(
        self, complaints: Sequence[str], calls: Sequence[Call], logged: Mapping[str, int]
    ) -> None:
        """Add a fault for what is new among these complaints, and those about `watch`."""
        result = self.result
        told = {each for fault in result.faults for each in fault.gists}
        found = {_drop_times(each): each for each in (*complaints, *self._witness.judge_watch())}
        statements = self._witness.take_evidence()
        if new := tuple(each for gist, each in found.items() if gist not in told):
            said = (text for call in calls for text in (call.stdout, call.stderr))
            logs = (read_log(self._lab, node)[start:] for node, start in logged.items())
            evidence = "\n".join((*said, statements, self._desk.log.read_text(), *logs))
            result.faults.append(Fault(result.script, new, evidence))

    def _do_by_hand(self, step: str) -> Iterator[str]:
        """Do it, and yield the complaints about what vmferry says of it."""
        lab, witness, before = self._lab, self._witness, self.state
        action, *names = step.split()[1:]
        asked_at = time.time()
        (audit,) = witness.ask("audit") if action == LOSE else (None,)
        began = time.time()
        if action == "fail":
            self._logbook.note(Kind.FAILED, *names)
        with self._logbook.disconnected() if action == DISCONNECT else nullcontext():
            is_migrating = do_by_hand(lab, step, before, self._is_idle)
        if not is_migrating:
            self._wait_idle()
        self.state, self.advice, self._undone_to = observe(lab), [], None
        self.result.transcript.append(step)
        if audit:
            yield from witness.judge_failover(audit, asked_at)
            yield from witness.judge_loss(audit, *names, began, self.state)
        if not is_migrating and self.state != before:
            yield from witness.judge_history(self.state)

    def _sample_at_rest(self) -> Sample:
        began, (audit,) = time.time(), self._witness.ask("audit")
        return Sample(began, time.time(), self._ask_for_reports()[0], audit)

    def _ask_for_reports(self) -> list[Call]:
        """Run `check` and `doctor`, unless the lab is as it was when they last ran."""
        if self._reported != self.state:
            with ThreadPoolExecutor() as pool:
                self._reports = list(pool.map(self._desk.run, map(Command, ("check", "doctor"))))
            self._reported = self.state
        return self._reports

    def _call(self, step: str) -> list[Call]:
        """Run the step's command, and those that follow from its mishap."""
        first, _, rest = step.partition(" ")
        if first == COLLEAGUE:
            calls = [self._run(Command(rest), COLLEAGUE)]
        elif first == PAUSED:
            calls = [self._evacuate_with_pause(Command(rest))]
        elif first == SAMPLED:
            vm, _, text = rest.partition(" ")
            sample = lambda: self._samples.append(self._witness.sample())  # noqa: E731
            calls = [self._desk.run_slowly(vm, Command(text), self.state, sample)]
            self._watch_exit(calls[0])
        elif first == SEVERED:
            vm, _, text = rest.partition(" ")
            calls = self._run_severed(vm, Command(text))
        elif first not in (*MISHAPS, FAILING_BACK):
            calls = [self._run(Command(rest if first == ADVISED else step))]
        else:
            vm, _, text = rest.partition(" ")
            calls = self._desk.run_with_mishap(first, vm, text, self.state)
            if len(calls) == 1:
                self._watch_exit(calls[0])
            calls += self._recover(first, vm, calls[0])
        while calls[-1].code == 0 and "Undo again" in calls[-1].last_line:
            calls.append(self._run(calls[-1].command))  # It restores one constraint at a time.
        if calls[0].command.verb == "rolling-reboot":
            calls += self._finish_rolling_reboot(calls[0])
        if calls[0].command.verb == "abort":
            set_speed(self._lab, calls[0].command.names[0], UNLIMITED_MIB_PER_S)
        return calls

    def _run_severed(self, vm: str, command: Command) -> list[Call]:
        """Run a command whose copy of this VM loses its target, and boot that node afterwards."""
        lab, cib = self._lab, read_cib(self._lab)

        def cut() -> None:
            self._logbook.is_planned, began = False, time.time()
            self._severing = sever(lab, vm, self.state, cib)
            # These copies have failed, even if their agents have not returned yet.
            for name in self._severing.copies if self._severing else ():
                self._logbook.note(Kind.MIGRATION_FAILED, name, since=began)

        call = self._desk.run_slowly(vm, command, self.state, cut, ENDLESS_MIB_PER_S)
        if self._severing is None:
            return [call]
        self._wait_idle()
        do_by_hand(lab, f"{HAND} {BOOT} {self._severing.node}", self.state, self._is_idle)
        return [replace(call, failed_copy=vm), *self._recover(SEVERED, vm, call)]

    def _evacuate_with_pause(self, command: Command) -> Call:
        """The board has no exit code. It has succeeded if it has put the node into standby."""
        screen = self._desk.evacuate_with_pause(command.node, self.state)
        is_done = command.node in observe(self._lab).configuration.owners("standby")
        return Call(command, 0 if is_done else FAILED, stderr=" ".join(screen.split()))

    def _run(self, command: Command, who: str = OPERATOR) -> Call:
        call = self._desk.run(command, who)
        self._watch_exit(call)
        return call

    def _watch_exit(self, call: Call) -> None:
        """Note the planned actions that had not happened at the exit, but happen by themselves."""
        if call.code not in (0, FAILED) or not (waiting := list_open_actions(call, call.roles)):
            return
        self._wait_idle()
        if late := sorted(waiting - list_open_actions(call, read_roles(self._lab))):
            self._late.append(
                f"exit: {call.command.verb} exited with {call.code} before {', '.join(late)}"
            )

    def _finish_rolling_reboot(self, call: Call) -> list[Call]:
        """Continue after a pause, Ctrl-C or a failed copy, and give up after any other failure."""
        calls = [call]
        is_paused = call.code == 0 and call.command.has("--pause")
        if is_paused or call.code == INTERRUPTED or (call.code == FAILED and call.failed_copy):
            self._wait_idle()
            calls.append(self._run(Command("rolling-reboot --continue")))
        if call.code != REFUSED and calls[-1].code != 0:
            calls.append(self._run(Command("rolling-reboot --end --start")))
        self._lab.wait_online()
        return calls[1:]

    def _recover(self, mishap: str, vm: str, call: Call) -> list[Call]:
        """Do what vmferry advises after a mishap. After a kill, the manual says `clear`."""
        self._wait_idle()
        advised = [each.command for each in collect_advice(call, self._names) if each.problem]
        if call.code == INTERRUPTED and call.command.verb == "rolling-reboot":
            return []  # It is continued.
        if call.code == INTERRUPTED:
            return [self._run(command) for command in advised or [call.command]]
        if call.code != -signal.SIGKILL:
            return [self._run(command) for command in advised if command.verb == "abort"]
        consent = f" {CONSENT}" * call.command.has(CONSENT)
        if mishap != ABANDONED:
            return [self._desk.run(Command(f"clear {vm}{consent}"))]
        shutil.rmtree(self._lab.base / OPERATOR)
        calls, end = [], time.monotonic() + ABANDONED_WITHIN_S
        while time.monotonic() < end:
            left = observe(self._lab).configuration.recorded - self.state.configuration.recorded
            if not left:
                break
            calls.append(self._desk.run(Command(f"clear {min(left)}{consent}"), COLLEAGUE))
        return calls

    def _judge_harm(
        self, step: str, calls: Sequence[Call], before: Observation, began: float
    ) -> Iterator[str]:
        main, after = calls[0], self.state
        consent = {vm for call in calls for vm in call.consent}
        consent.update(self._severing.victims if self._severing else ())
        if main.command.verb == "abort" and main.code == REFUSED:
            consent = set(before.boot_ids)  # The move by hand goes on, with all its effects.
        if step.startswith(f"{FAILING} "):  # No warning is about the way back.
            yield from (f"warning: {each}" for each in find_false_warnings(main, before, after))
        if main.failed_copy or any(call.command.verb == "abort" for call in calls[1:]):
            plans = [plan for call in calls if call.code != REFUSED for plan in call.plans]
            failed = step.split()[1]
            warned = {vm for plan in plans for vm in list_endangered(plan, failed)} - consent
            if failed not in consent and any(may_lose_storage(plan, failed) for plan in plans):
                warned.add(failed)
                self._logbook.note_killed(failed, since=began)
            self.result.warned += sum(
                before.boot_ids.get(vm) != after.boot_ids.get(vm) for vm in warned
            )
            consent |= warned
        is_continued = calls[-1].command.has("--continue")
        unfinished = _find_last_try(calls).code != 0 and not is_continued
        unfinished |= any(has_arrived_before_mount(each, before.configuration) for each in calls)
        # A colleague's move or `clear` has its own purpose; one that was advised has none.
        commands = [main.command, *(each.command for each in calls[1:2] if " & " in step)]
        verdicts = [
            list(find_faults(before, after, command.text, consent, unfinished=unfinished))
            for command in commands
        ]
        pins = [pin for call in calls for pin in list_announced_pins(call, after.processes)]
        for fault in verdicts[0]:
            if fault in verdicts[-1] and not any(f"left behind {pin}" in fault for pin in pins):
                yield fault
        for call in calls:
            is_usual = call.code in (0, FAILED, REFUSED) or step.startswith(MISHAPS)
            if not is_usual or "bug in vmferry" in call.stderr:
                yield f"crash: exit code {call.code}, {call.last_words}"
            yield from (f"crash: this is no JSON: {line}" for line in call.stray_lines)

    def _judge_result(self, step: str, calls: Sequence[Call], before: Observation) -> Iterator[str]:
        lab, call, after = self._lab, _find_last_try(calls), self.state
        command = call.command
        if " & " in step:
            return  # The colleague may have undone it.
        if any(has_arrived_before_mount(each, before.configuration) for each in calls):
            return
        earlier = {"undo": self._undone_to, "start-cluster": self._started_to}.get(command.verb)
        if call.code == 0 and not command.has("--pause"):
            unmet = find_unmet(command, earlier or before, after)
            yield from (f"goal: exit code 0, but {each}" for each in unmet)
        if calls[-1].command.has("--continue") and calls[-1].code == 0:
            unmet = find_unmet(command, before, after)
            yield from (f"goal: --continue exited with 0, but {each}" for each in unmet)
        is_ended = calls[-1].command.has("--start") and call.code in (0, INTERRUPTED)
        if is_ended and not has_left_away_as_foretold(calls[-2]):
            yield f"goal: it could not be continued: {calls[-2].last_words}"
        is_disturbed = call.failed_copy if step.startswith(FAILING) else step.startswith(MISHAPS)
        if is_disturbed and call.code != REFUSED and not (call.failed_copy and call.code == 0):
            return  # Neither refused before the mishap, nor a success in spite of a failed copy.
        if len(calls) == 1 and not before.misplaced:
            yield from (f"plan: {each}" for each in find_broken_plan(call, before, after))
        if call.code and (way := find_bare_way(lab, command, after)):
            yield f"refusal: {call.last_words}; this would have done no harm: {way}"
        new = after.configuration.own_constraints - before.configuration.own_constraints
        kept = [each.resources[0] for each in new if each.id.startswith("cli-prefer-")]
        is_plain_move = command.verb == "move" and not command.has("--keep")
        if kept and is_plain_move and not is_needed(lab, kept, after):
            yield f"configuration: the preference of {', '.join(kept)} is kept without need"

    def _judge_advice(
        self, advice: Advice, call: Call, before: Observation, reports: Sequence[Call]
    ) -> Iterator[str]:
        harms = list(find_bad_advice(advice, call, before, self.state))
        if call.code == 0 and advice.problem:
            again = next((each for each in reports if each.command == advice.source), None)
            again = again or self._desk.run(Command(f"{advice.source.text} --dry-run"))
            repeated = [each.problem for each in collect_advice(again, self._names)]
            if advice.problem in repeated:
                harms.append("the problem remains")
        return (f"advice: {harm}, after {advice.text!r}" for harm in harms)

    def _remember(
        self, step: str, calls: Sequence[Call], reports: Sequence[Call], before: Observation
    ) -> None:
        main, after, typed = calls[0], self.state, self.result.script.steps[-1]
        self.result.operations.append((typed, main.code, main.last_words))
        self.result.transcript += (
            typed,
            *(f"  {call.command.verb} exits with {call.code}: {call.last_words}" for call in calls),
            f"  {reports[0].stdout.partition(' | ')[0]}",
        )
        said = (calls[-1], *reports)
        self.advice = [each for call in said for each in collect_advice(call, self._names)]
        has_changed = (before.configuration, before.processes) != (
            after.configuration,
            after.processes,
        )
        is_plain = step == main.command.text or step.startswith(SAMPLED)
        is_undoable = main.code == 0 and has_changed and is_plain
        self._undone_to = before if is_undoable else None
        if not before.configuration.is_shut_down:
            self._started_to = before

    def _add_traits(self, traits: Sequence[str]) -> None:
        lab = self._lab
        for vm in (vm for vm in lab.vms if f"{BUSY} {vm.name}" in traits):
            restart_as(lab, VM(**asdict(vm) | {"dirty_mib_per_s": 6.5}))
        configuration = lab.cib().find("configuration")
        configure(configuration, traits)
        lab.cluster.ask(*REPLACE, stdin=tostring(configuration, encoding="unicode"))
        self._wait_idle()
        running = lab.cluster.placement()
        places = {vm.group or vm.name: running[vm.name] for vm in lab.vms if vm.name in running}
        configuration = lab.cib().find("configuration")
        configure_late(configuration, traits, places)
        lab.cluster.ask(*REPLACE, stdin=tostring(configuration, encoding="unicode"))
        self._wait_idle()
        for vm in (trait.split()[1] for trait in traits if trait.startswith("failed ")):
            if node := lab.where(vm):  # A failure that nobody has cleaned up.
                lab.run(node, "crm_resource", "--fail", "--resource", vm, "--node", node)
                self._wait_idle()

    def _wait_idle(self) -> None:
        self._lab.wait(self._is_idle, PATIENCE_S, f"the cluster is idle: {self.result.script}")

    def _is_idle(self) -> bool:
        """The DC rests, and no attribute is still on its way. Blocked actions may remain."""
        ask = self._lab.cluster.ask
        version = ask("cibadmin", "--query", "--no-children")
        time.sleep(self._quiet_s)
        dc = self._lab.crm_mon().find("summary/current_dc").get("name")
        resting = dc is not None and "S_IDLE" in ask("crmadmin", "--status", dc)
        return resting and ask("cibadmin", "--query", "--no-children") == version
