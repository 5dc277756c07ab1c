"""Notices changes without reading the whole state each time.

One shell on the queried node runs two things, in the same way on every release of Pacemaker.

- `crm_mon` runs `echo` at each operation, which prints an empty line 10 to 30 ms after the
  operation began. It reports nothing else. The text that crm_mon itself prints is discarded, since
  2.1.5 prints some at every change, and 3.0.0 none after its first status.
- Three times a second the shell looks at how often the daemon that keeps the CIB has read and
  written. If it did neither, it knows of no change. Otherwise the shell asks for the CIB's version,
  and prints it if it is a new one. It also asks every 4 s whatever the counters say, so that no
  change is reported later than that. This covers constraints, standby and attributes on 2.1.5,
  3.0.0 and 3.0.3 alike, even if crm_mon does not run, hangs or prints nothing. Asking makes the
  daemon read and write too, always by the same amount. So the smallest increase that was seen is
  the cost of asking; a larger one has another cause, and the shell asks again.

If the daemon's counters cannot be read (a login that is neither root nor hacluster, a kernel
without them), the shell asks for the version each second instead. It prints a beat each second, and
a line after each answer, which takes long on a busy node. When these lines stop, the node no longer
answers. Everything ends when the shell's stdin ends, so nothing outlives the connection. Bash can
wait between two looks by itself; any other shell starts a process each time.

Bash also takes questions: at a line on its stdin it asks for the version at once, and prints it
after that line's text.
"""

from __future__ import annotations

from backends.model.cluster import CibVersion
from backends.model.errors import BadAnswer
from backends.pacemaker.xml import cib_version, parse

SCRIPT = r"""
find_daemon() {
  daemon=none
  for each in /proc/[0-9]*/comm; do
    name=
    read -r name 2>/dev/null <"$each"
    case $name in
      pacemaker-based | cib)
        daemon=${each%/comm}
        [ ! "$daemon/ns/pid" -ef /proc/self/ns/pid ] || return ;;  # else a container's
    esac
  done
  daemon=none
}
count() {
  done=0
  while read -r key value; do
    case $key in syscr: | syscw:) done=$((done + value)) ;; esac
  done 2>/dev/null <"$daemon/io"
}
ask() {
  begun=$done; unasked=0
  version=$(cibadmin --query --no-children 2>&1)
  if [ "$version" = "$told" ]; then echo '#same'; else printf '%s\n' "$version"; fi
  told=$version
}
settle() {
  cost=$((done - begun)); begun=
  if [ "$least" = 0 ] || [ "$cost" -lt "$least" ]; then least=$cost; fi
  [ "$cost" != "$least" ] || known=$done
}
trap 'kill $events $looks 2>/dev/null' EXIT
crm_mon -i 1 --output-as=text --output-to=/dev/null --include=none,dc -E /bin/echo \
  </dev/null 2>/dev/null &
events=$!
daemon=none; known=none; least=0; begun=; told=; turn=0; unasked=0
look() {
  [ "$turn" != 0 ] || told=
  [ $((turn % 3)) != 0 ] || echo '#beat'
  count
  [ -z "$begun" ] || settle
  if [ "$done" = 0 ]; then
    if [ $((turn % 3)) = 0 ]; then find_daemon; least=0; known=none; ask; begun=; fi
  elif [ "$unasked" -ge 11 ] || [ "$done" != "$known" ]; then
    ask
  fi
  turn=$(((turn + 1) % 12)); unasked=$((unasked + 1))
}
if [ -n "$BASH_VERSION" ]; then
  echo '#takes questions'
  look </dev/null
  while :; do
    read -r -t 0.33 question
    case $? in
      0) count; ask </dev/null; printf '#answer %s %s\n' "$question" "$version" ;;
      1) break ;;
      *) look </dev/null ;;
    esac
  done
else
  while look; do sleep 0.33 >/dev/null 2>&1 || sleep 1 >/dev/null 2>&1; done </dev/null &
  looks=$!
  cat >/dev/null
fi
"""

_BY_BASH = 'exec "$(command -v bash || echo sh)" -c "$1" vmferry-watch'

COMMAND = ("sh", "-c", _BY_BASH, "vmferry-watch", SCRIPT)


SIGN_OF_LIFE = "#"
"""Lines that begin with this report no change. They show that the node still answers."""
TAKES_QUESTIONS = "#takes questions"


def parse_answer(line: str) -> tuple[str, CibVersion | None]:
    """Return the question that a line answers, and the version; an empty text for other lines."""
    match line.split(" ", 2):
        case ["#answer", question, version]:
            return question, parse_version(version)
    return "", None


def parse_version(line: str) -> CibVersion | None:
    """Return the CIB's version in a line; `None` if the line reports an operation or is invalid."""
    if not line.startswith("<cib "):
        return None
    try:
        return cib_version(parse(line.encode(), "cibadmin"))
    except BadAnswer:
        return None
