r"""The shell script that prints the logs of one node, from its journal or from files.

Each line begins with a word that says where it comes from, and a colon: `journal`, the name of a
`Source`, or `#` for a remark of the script. The lines of QEMU also name their domain, which ends
with a tab.

- The script sends too much rather than too little: the level of a line is only known once it is
  parsed. A failed operation is a notice in Pacemaker's log.
- The journal is read where the daemon logs into it. Pacemaker writes only notices and worse there,
  so its file is preferred if more is wanted. libvirt and QEMU write their times in UTC, Pacemaker
  and corosync in the node's time zone and without a year. The script prints that zone.
- Rotated files are read as well, as far as they were changed since the wanted time.
- Several processes write to the same output, so each writes whole lines. `grep` can do that without
  reading byte by byte, as `sed -u` does: only few lines get that far.
- Following ends when stdin ends: the script then ends its whole process group. A `tail` that waits
  for new lines would not notice that its reader is gone.
"""

from __future__ import annotations

from backends.model.logs import Level, LogRequest, Source

MOST_LINES = 20_000
"""The number of lines that are read of each file. If there are more, the newest."""
MOST_DOMAINS_BYTES = 60_000
"""The length of a command line is limited."""

_WORDS = {
    Level.ERROR: "emerg|alert|crit|error|timed out",
    Level.WARNING: "warn",
    Level.NOTICE: "notice",
    Level.INFO: "info",
    Level.DEBUG: "debug|trace",
}

SCRIPT = r"""
LC_ALL=C; export LC_ALL
since=$1 until=$2 follow=$3 most=$4 level=$5 words=$6 sources=$7; shift 7
local_since=$(date -d "@$since" '+%m-%d %H:%M:%S')
local_until=${until:+$(date -d "@$until" '+%m-%d %H:%M:%S')}
utc_since=$(date -u -d "@$since" '+%Y-%m-%d %H:%M:%S')
utc_until=${until:+$(date -u -d "@$until" '+%Y-%m-%d %H:%M:%S')}
echo "#:zone $(date -d "@$since" +%z)"

local='[a-z]{3} [ 0-9][0-9]' utc='[0-9]{4}-[0-9]{2}-[0-9]{2}'  # how dates look in files

wanted() { case " $sources " in *" $1 "*) ;; *) return 1 ;; esac; }

in_journal() {
  [ -n "$(journalctl -q -n 1 -o cat _TRANSPORT=syslog _TRANSPORT=journal "$@" 2>/dev/null)" ]
}

lines() { label=$1; shift; grep --line-buffered -a -H --label="$label" -E "$@"; }

find_file() {  # SOURCE FILE...: sets `file` to the first one that exists; says if none is readable
  source=$1 file=; shift
  for each; do
    if [ -r "$each" ] && [ -f "$each" ]; then file=$each; return 0; fi
  done
  for each; do
    folder=${each%/*}
    if [ -e "$each" ] || { [ -d "$folder" ] && [ ! -x "$folder" ]; }; then
      denied=$each; return 1
    fi
  done
  return 1
}

past() {  # FILE SIZE SINCE UNTIL: its lines of that time, also those in rotated files
  stat -c '%Y %n' -- "$1" "$1"[-.]* 2>/dev/null | sort -n | while read -r changed each; do
    [ "$changed" -ge "$since" ] || continue
    if [ "$each" = "$1" ]; then head -c "$2" -- "$each"; else zcat -f -- "$each"; fi
  done | awk -v since="$3" -v until="$4" '
    BEGIN { months = "JanFebMarAprMayJunJulAugSepOctNovDec" }
    {
      if ($0 ~ /^[0-9][0-9][0-9][0-9]-/) key = substr($0, 1, 19)
      else key = sprintf("%02d-%02d %s", (index(months, substr($0, 1, 3)) + 2) / 3, $2, $3)
      if (!begun && key >= since) begun = 1
      if (begun && until != "" && key > until && (until >= since || key < since)) exit
      if (begun) print
    }' | tail -n "$most"
}

read_file() {  # SOURCE SINCE UNTIL
  size=$(stat -c %s -- "$file")
  {
    past "$file" "$size" "$2" "$3"
    [ -z "$follow" ] || exec tail -c "+$((size + 1))" -F -- "$file"
  } 2>/dev/null | lines "$1" -i "^($local|$utc) .*[^a-z]($words)" &
}

units=
choose() {  # SOURCE SINCE UNTIL UNITS FILE...: from the journal or from a file
  source=$1 from=$2 to=$3 its_units=$4 denied=; shift 4
  wanted "$source" || return 0
  matches=
  for each in $its_units; do matches="$matches _SYSTEMD_UNIT=$each.service"; done
  if [ "$level" -gt 5 ] && find_file "$source" "$@"; then
    read_file "$source" "$from" "$to"
  elif in_journal $matches; then
    units="$units $matches"
  elif find_file "$source" "$@"; then
    read_file "$source" "$from" "$to"
  elif [ -n "$denied" ]; then
    echo "#:denied $source $denied"
  elif [ "$source" != libvirt ]; then  # libvirt may never have logged anything
    echo "#:missing $source"
  fi
}

setting() { sed -n -E "$@" 2>/dev/null | tail -n 1 | tr -d "\"'"; }

choose pacemaker "$local_since" "$local_until" 'pacemaker pacemaker_remote' \
  "$(setting 's/^[[:space:]]*(export )?PCMK_logfile=//p' \
    /etc/default/pacemaker /etc/sysconfig/pacemaker)" \
  /var/log/pacemaker/pacemaker.log /var/log/pacemaker.log
choose corosync "$local_since" "$local_until" corosync \
  "$(setting 's/^[[:space:]]*logfile:[[:space:]]*//p' /etc/corosync/corosync.conf)" \
  /var/log/corosync/corosync.log /var/log/cluster/corosync.log
choose libvirt "$utc_since" "$utc_until" 'libvirtd virtqemud virtproxyd virtlogd virtlockd' \
  /var/log/libvirt/libvirtd.log /var/log/libvirt/virtqemud.log

if [ -n "$units" ]; then
  journalctl -q -a --no-pager -o json --since "@$since" ${until:+--until "@$until"} \
    -p "$([ "$level" -gt 5 ] && echo "$level" || echo 5)" \
    --output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_COMM,_SYSTEMD_UNIT \
    ${follow:+--no-tail -f} $units 2>/dev/null | lines journal '^' &
fi

if wanted qemu && [ $# -gt 0 ]; then
  if cd /var/log/libvirt/qemu 2>/dev/null; then
    for each; do
      if [ -e "./$each.log" ] && [ ! -r "./$each.log" ]; then
        echo "#:denied qemu $PWD/$each.log"; break
      fi
    done
    for each; do shift; set -- "$@" "./$each.log"; done
    tail -v -c 65536 ${follow:+-F} -- "$@" 2>/dev/null |
      grep --line-buffered -a -E "^==> |^$utc[ T]" | sed -u -n -E '
      /^==> \.\/(.*)\.log <==$/ { s//\1/; h; d; }
      G; s/^(.*)\n(.*)$/qemu:\2\t\1/p' &
  elif [ -d /var/log/libvirt/qemu ]; then
    echo "#:denied qemu /var/log/libvirt/qemu"
  fi
fi

if [ -n "$follow" ]; then cat >/dev/null; kill 0; fi
wait
"""


def command(request: LogRequest, most_lines: int = MOST_LINES) -> tuple[str, ...]:
    """The command that prints what is requested. The times are by the node's clock."""
    words = "|".join(word for level, word in _WORDS.items() if level <= request.level)
    domains: list[str] = []
    left_bytes = MOST_DOMAINS_BYTES
    for domain in request.domains if Source.QEMU in request.sources else ():
        left_bytes -= len(domain.encode(errors="replace")) + 3
        if left_bytes >= 0 and not {"/", "\n", "\0"} & set(domain):
            domains.append(domain)
    return (
        *("sh", "-c", SCRIPT, "vmferry-logs"),
        str(int(request.since)),
        "" if request.until is None else str(int(request.until) + 1),
        "yes" if request.follow else "",
        str(most_lines),
        str(int(request.level)),
        words,
        " ".join(request.sources),
        *domains,
    )
