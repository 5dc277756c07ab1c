r"""The shell script that prints the logs of one node.

Each line begins with its origin and a colon: `journal`, `syslog`, `audit`, the `Source` of a file,
or `#` for a remark, which `coverage` reads. A line of QEMU also names its domain, up to a tab.

- Neither the journal nor a file is taken for complete, so both are read. The files of syslog stand
  in for the time before the journal begins.
- Each log is filtered first, and limited last. `grep` discards most lines, since awk is far slower.
- libvirt and QEMU write UTC. The others write local time, mostly without a year. The script adds
  the year, from the time at which the file was last changed.
- While following, several processes write to one output, so each writes whole lines. mawk cannot be
  used there: it waits until its input buffer is full.
- Following ends when stdin ends: the script then ends its whole process group. A `tail` that waits
  for new lines would not notice that its reader is gone.
"""

from __future__ import annotations

import shlex

from backends.logs import sources
from backends.model.logs import LONGEST_TEXT, Level, LogRequest, Source

_MOST_DOMAINS_BYTES = 60_000
"""The length of a command line is limited. With more names, the logs of all domains are read."""

_FILTERS = r"""
wanted() { case " $sources " in *" $1 "*) ;; *) return 1 ;; esac; }
cleaned() { tr -s '\000' '\n' | cut -b "-$longest"; }  # a power cut leaves zeros in a file
label() { grep --line-buffered -a -H --label="$1" ''; }

matching() {  # PATTERNS, each ended by a newline: the lines that match all
  case ${1#*"$nl"} in
    '') grep ${unbuffered:+"$unbuffered"} -a -i -E -e "${1%"$nl"}" ;;
    *) matching "${1%%"$nl"*}$nl" | matching "${1#*"$nl"}" ;;
  esac
}

candidates() {  # ORIGIN
  if [ "$1" = syslog ]; then grep $unbuffered -a -E " ($programs)[:[]" | matching "$patterns"
  elif [ -n "$patterns" ]; then matching "$patterns" | grep $unbuffered -a -F -e "$marks"
  else grep $unbuffered -a -F -e "$marks"; fi
}

dated() {  # ORIGIN CHANGED: the lines, with their year
  cleaned | awk -v origin="$1" -v last="$(date -d "@$(($2 + 86400))" +%F)" '
    /^[0-9][0-9][0-9][0-9]-/ { print origin ":" substr($0, 1, 10) " " substr($0, 12); next }
    match($0, /^[A-Z][a-z][a-z] +[0-9]+ /) {
      day = sprintf("%02d-%02d", (index("JanFebMarAprMayJunJulAugSepOctNovDec", $1) + 2) / 3, $2)
      print origin ":" (substr(last, 1, 4) - (day > substr(last, 6))) "-" day substr($0, RLENGTH)
    }'
}

selected() {  # FROM TO: the dated lines of that time and of the wanted level
  awk -v from="$1" -v to="$2" -v level="$level" -v any="[ \t:]($all_levels):?[ \t]" \
    -v levels="$levels" -v failed="$failed" -v trouble="$trouble" '
    { time = substr($0, index($0, ":") + 1, 19) }
    time < from || time > to { next }
    { line = tolower($0); word = match(line, any) ? substr(line, RSTART, RLENGTH) : "" }
    word ~ levels || (word ~ /notice/ && line ~ failed) ||
      (/^syslog/ && (level >= 5 || line ~ trouble))'
}

newest() {  # at most so many lines; a remark has the last one that is left out
  tail -n "$((most + 1))" | awk -v most="$most" '
    { lines[NR] = $0 }
    END { for (n = 1; n <= NR; n++) print (n == 1 && NR > most ? "#:limit " : "") lines[n] }'
}
"""

_FILES = r"""
setting() { sed -n -E "$@" 2>/dev/null | tail -n 1 | tr -d "\"'"; }
by_age() { stat -L -c '%Y %n' -- "$@" 2>/dev/null | sort -k 1,1n -k 2r; }

through() {  # ORIGIN FILE COMMAND...: gives the text of the file to the command
  its_origin=$1 path=$2; shift 2
  [ -r "$path" ] || { echo "#:denied $its_origin $path" >&3; return; }
  case $path in
    *.gz | *.Z) tool=gzip ;; *.xz | *.lzma) tool=xz ;; *.bz2) tool=bzip2 ;;
    *.zst | *.zstd) tool=zstd ;; *.lz4) tool=lz4 ;;
    *) "$@" <"$path"; return ;;
  esac
  { "$tool" -dc <"$path" 2>/dev/null || echo "#:damaged $tool $path" >&3; } | "$@"
}

read_files() {  # ORIGIN FROM TO FILE...: the first of the files that exists, with its rotated ones
  origin=$1 from=$2 to=$3 files='' size=; shift 3
  for file; do
    case $file in /dev/* | [!/]* | '') continue ;; esac
    if [ -d "${file%/*}" ] && [ ! -x "${file%/*}" ]; then
      echo "#:denied $origin $file"; return
    fi
    files=$(by_age "$file"[-.]*; by_age "$file")
    [ -z "$files" ] || break
  done
  [ -n "$files" ] || return
  if [ -n "$follow" ] && [ -r "$file" ] && [ "$to" = 9999 ]; then
    size=$(stat -L -c %s -- "$file") followed="$followed$origin $size $file$nl"
  fi
  if [ -e "$file" ] && [ ! -r "$file" ]; then echo "#:denied $origin $file"; return; fi
  oldest=${files%%"$nl"*}
  first=$(through "$origin" "${oldest#* }" head -n 50 3>/dev/null | dated "$origin" "${oldest%% *}")
  printf '#:begins %s %s %.80s\n' "$origin" "${oldest%% *}" "${first%%"$nl"*}"
  printf '%s\n' "$files" | while read -r changed each; do
    [ "$changed" -ge "$since" ] || continue
    if [ -n "$size" ] && [ "$each" = "$file" ]; then head -c "$size" "$file" | candidates "$origin"
    else through "$origin" "$each" candidates "$origin"; fi | dated "$origin" "$changed"
  done | selected "$from" "$to" | newest
}

# A message of QEMU without a time gets that of the next line. An I/O error at the end of the file
# gets the time of the file's last change: the guest is paused, and no line follows.
of_domain() {  # DOMAIN FROM TO CHANGED
  cleaned | domain=$1 awk -v from="$2" -v to="$3" -v level="$level" -v last="$(clock "$4" -u)" '
    function put(line) {
      if (time >= from && time <= to) print "qemu:" ENVIRON["domain"] "\t" line
    }
    function flush() { for (n = 1; n <= held; n++) put(stamp " " undated[n]); held = 0 }
    /^[0-9][0-9][0-9][0-9]-/ {
      if (/: starting up/) flush()
      time = substr($0, 1, 10) " " substr($0, 12, 8)
      stamp = $1 ~ /Z/ ? $1 : $1 " " $2
      flush()
      if (level >= 5 || $1 ~ /Z/ || /crashed|IO error|qemu|kvm/) put($0)
      next
    }
    /^([^ =]*(qemu|kvm|KVM)[^ =]*|libvirt): / { undated[++held] = $0 }
    /^block I.O error/ && (!held || undated[held] != $0) { undated[++held] = $0 }
    END {
      if (undated[held] ~ /^block/ && last > time) { time = last; stamp = last "Z" }
      flush()
    }'
}

read_qemu() {  # FROM TO
  folder=/var/log/libvirt/qemu
  for each in "${folder%/*}" "$folder"; do
    [ -d "$each" ] || return
    [ -x "$each" ] || { echo "#:denied qemu $folder"; return; }
  done
  [ -r "$folder" ] || echo "#:denied qemu $folder"
  by_age "$folder"/*.log "$folder"/*.log[-.]* | while read -r changed each; do
    [ "$changed" -ge "$since" ] || continue
    domain=${each##*/}; domain=${domain%.log*}
    case /$domains/ in
      '/*/' | *"/$domain/"*) through qemu "$each" of_domain "$domain" "$1" "$2" "$changed" ;;
    esac
  done | matching "$patterns" | sort -s -t "$tab" -k 2.1,2.10 -k 2.12,2.23 | newest
}

name_guests() (  # their UUIDs and files, by which a denial names them
  cd /var/log/libvirt/qemu 2>/dev/null || exit
  grep -s -a -H -o -E -e '-uuid [0-9a-f-]{36}' -e '"filename":"/[^"]+' -- *.log | sort -u |
    sed 's/^/#:guest /'
)

read_audit() {  # while auditd runs, denials are not in the kernel's log
  by_age /var/log/audit/audit.log* | while read -r changed each; do
    [ "$changed" -lt "$since" ] || through audit "$each" grep -a -E -e "$denied"
  done | cleaned | matching "$patterns" | awk -F '[(:]' -v from="$since" -v to="$end" '
    $2 + 0 >= from && $2 + 0 <= to + 1 { print "audit:" $0 }' | newest
}

follow_qemu() {
  cd /var/log/libvirt/qemu 2>/dev/null || return
  if [ "$domains" = '*' ]; then set -- ./*.log
  else set -f; IFS=/; for each in $domains; do set -- "$@" "./$each.log"; done; fi
  tail -v -c 65536 -F -- "$@" 2>/dev/null |
    grep --line-buffered -a -E '^==> |^[0-9]{4}-' | sed -u -n -E '
    /^==> \.\/(.*)\.log <==$/ { s//\1/; h; d; }
    G; s/^(.*)\n(.*)$/qemu:\2\t\1/p'
}
"""

_JOURNAL = r"""
journal() {
  journalctl -q -a --no-pager -o json \
    --output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_COMM,_SYSTEMD_UNIT,UNIT "$@" 2>/dev/null
}

entries() {  # OPTION...
  is='" ?: ?"'
  { journal -p "$((level > 5 ? level : 5))" "$@" || echo "#:damaged journalctl the journal" >&3; } |
    grep $unbuffered -a -E "(UNIT|IDENTIFIER|_COMM)$is($programs)([.]service|[[][0-9]+]:?)?\"" |
    matching "PRIORITY${is}[0-$level]|$failed|$storage_trouble$nl$patterns" | label journal
}

kernel_entries() {  # OPTION...: trouble that has a lower priority than `entries` reads
  wanted kernel && [ "$level" -le 5 ] || return
  journal "$@" _TRANSPORT=kernel PRIORITY=6 | matching "$storage_trouble$nl$patterns" |
    label journal
}

read_journal() {  # OPTION...
  echo "#:begins journal $journal_begins"
  for each in pacemaker corosync; do
    wanted "$each" || continue
    [ -n "$(journal -n 1 _TRANSPORT=syslog _TRANSPORT=journal \
      "_SYSTEMD_UNIT=$each.service" "_SYSTEMD_UNIT=${each}_remote.service")" ] ||
      echo "#:unjournaled $each"
  done
  if [ "$(setting 's/^btime //p' /proc/stat)" -gt "$since" ]; then
    TZ=UTC journalctl -q --no-pager --list-boots 2>/dev/null | sed 's/^/#:boot /'
  fi
  journal "$@" MESSAGE_ID=a596d6fe7bfa4994828e72309e95d61e | grep -a -E "($programs)[.]service" |
    sed 's/^/#:suppressed journal:/'
  entries "$@" | newest
  kernel_entries "$@" | newest
}
"""

_MAIN = r"""
LC_ALL=C; export LC_ALL
exec 3>&1
nl='
' tab=$(printf '\t') now=$(date +%s) unbuffered='' followed=
if [ -n "$follow" ]; then end=$now; else end=${until:-$((now + 1))}; fi
clock() { if [ -n "$1" ]; then date ${2:+"$2"} -d "@$1" '+%F %T'; else echo 9999; fi; }

read_past() {
  start=$((end - since > 40000000 ? end - 40000000 : since))
  zones=$(seq -f @%.0f "$((start / 1800 * 1800 - 3600))" 1800 "$((end + 3600))" |
    date -f - '+#:zone %z %s' | uniq -w 12)
  echo "$zones"
  case $zones in *"$nl"*) slack=3600 ;; *) slack=0 ;; esac  # an hour may occur twice
  local_from=$(clock "$((since - slack))") local_to=$(clock "${until:+$((until + slack))}")
  utc_from=$(clock "$since" -u) utc_to=$(clock "$until" -u)

  if wanted kernel; then
    [ -z "$domains" ] || name_guests
    [ "$level" -lt 4 ] || read_audit
  fi
  journal_begins=$(journal --system | head -n 1 |
    setting 's/.*"__REALTIME_TIMESTAMP" ?: ?"([0-9]+)[0-9]{6}".*/\1/p')
  if [ -n "$journal_begins" ]; then
    read_journal --since "@$((since < end ? since : end))" --until "@$end"
  elif [ -d /run/systemd/journal ] && [ "$(id -u)" != 0 ]; then
    echo "#:denied journal the journal"
  fi
  wanted pacemaker && read_files pacemaker "$local_from" "$local_to" \
    "$(setting 's/^[[:space:]]*(export )?PCMK_logfile=//p' \
      /etc/default/pacemaker /etc/sysconfig/pacemaker)" \
    /var/log/pacemaker/pacemaker.log /var/log/pacemaker.log
  wanted corosync && read_files corosync "$local_from" "$local_to" \
    "$(setting 's/^[[:space:]]*logfile:[[:space:]]*//p' /etc/corosync/corosync.conf)" \
    /var/log/corosync/corosync.log /var/log/cluster/corosync.log
  wanted libvirt && read_files libvirt "$utc_from" "$utc_to" \
    "$(setting 's/^[[:space:]]*log_outputs.*:file:([^ "]+).*/\1/p' \
      /etc/libvirt/libvirtd.conf /etc/libvirt/virtqemud.conf)" \
    /var/log/libvirt/virtqemud.log /var/log/libvirt/libvirtd.log
  if [ -z "$journal_begins" ] || [ "$journal_begins" -gt "$since" ]; then
    [ "${journal_begins:-$end}" -ge "$end" ] || local_to=$(clock "$journal_begins")
    read_files syslog "$local_from" "$local_to" /var/log/syslog /var/log/messages
  fi
  [ -z "$follow" ] || utc_to=$(clock "$((now - 1))" -u)
  [ -z "$domains" ] || read_qemu "$utc_from" "$utc_to"
  echo "#:read $now"
}

follow_all() {
  unbuffered=--line-buffered
  if [ -n "$journal_begins" ]; then
    entries --since "@$now" --no-tail -f &
    kernel_entries --since "@$now" --no-tail -f &
  fi
  [ -z "$domains" ] || follow_qemu &
  printf %s "$followed" | while read -r origin size file; do
    tail -c "+$((size + 1))" -F -- "$file" 2>/dev/null | candidates "$origin" | label "$origin" &
  done
}

[ -n "$follow" ] || { read_past 2>&1 >&3 | label '#:failed '; exit 0; }
{ read_past; follow_all; } 2>&1 >&3 | label '#:failed ' &
cat >/dev/null; kill 0
"""


def command(request: LogRequest) -> tuple[str, ...]:
    """The command that prints what is requested. The times are by the node's clock."""
    levels = [word for word, level in sources.LEVELS.items() if level <= request.level]
    marks = (*levels, *map(str.upper, levels), *sources.FAILED_MARKS)
    variables = {
        "since": max(0, int(request.since)),
        "until": "" if request.until is None else int(request.until) + 1,
        "follow": "yes" if request.follow else "",
        "most": request.most_lines,
        "longest": 4 * LONGEST_TEXT,
        "level": int(request.level),
        "levels": "|".join(levels),
        "all_levels": "|".join(sources.LEVELS),
        "marks": "\n".join(marks) if request.level < Level.INFO else "",
        "sources": " ".join(request.sources),
        "programs": "|".join(sources.PROGRAMS.get(each, each) for each in request.sources),
        "patterns": "".join(f"{pattern}\n" for pattern in request.patterns),
        "domains": _domains(request),
        "denied": sources.DENIED,
        "failed": sources.FAILED,
        "trouble": sources.TROUBLE.lower(),
        "storage_trouble": sources.STORAGE_TROUBLE,
    }
    assignments = " ".join(f"{name}={shlex.quote(str(value))}" for name, value in variables.items())
    return "sh", "-c", assignments + _FILTERS + _FILES + _JOURNAL + _MAIN, "vmferry-logs"


def _domains(request: LogRequest) -> str:
    """The names, joined by the one character that libvirt does not allow in them."""
    if Source.QEMU not in request.sources:
        return ""
    names = "/".join(name for name in request.domains if not {"/", "\n", "\0"} & set(name))
    return names if len(names.encode(errors="replace")) <= _MOST_DOMAINS_BYTES else "*"
