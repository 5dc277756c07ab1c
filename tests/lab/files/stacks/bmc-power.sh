# Connects ipmi_sim to the lab's power switch. Arguments: the node's switch, then the request.
case "$2 $3 $4" in
  "get power ") if [ -e "$1.off" ]; then echo power:0; else echo power:1; fi ;;
  "set power 0") : >"$1.request" ;;
  "set power 1")
    # Firmware takes its time. Pacemaker ends if it is back soon enough to hear of its own fencing.
    if rm "$1.off"; then
      setsid --fork sh -c 'sleep 15; [ -e "$0.off" ] || : >"$0.restart"' "$1"
    fi </dev/null >/dev/null 2>&1 ;;
esac
