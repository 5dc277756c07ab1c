"""A temporary directory on a node, which no script leaves behind."""

TEMPORARY_DIRECTORY = r"""
dir=
trap 'trap "" HUP INT PIPE TERM; [ -z "$dir" ] || rm -rf "$dir"' EXIT
trap 'exit 1' HUP INT PIPE TERM
dir=$(trap '' HUP INT PIPE TERM; exec mktemp -d -p /dev/shm vmferry.XXXXXX 2>/dev/null) ||
  dir=$(trap '' HUP INT PIPE TERM; exec mktemp -d) || exit
"""
"""The beginning of a script for a POSIX shell. The directory is `$dir`, in memory if the node has
/dev/shm, and is deleted when the script ends.

timeout(1) sends SIGTERM to its whole process group, and does so twice. So mktemp(1) and rm(1)
ignore signals: the first could end before it has printed the name, the second before it is done."""
