# Connects ipmi_sim to the lab's power switch. Arguments: the node's switch, then the request.
case "$2 $3 $4" in
  "get power ") if [ -e "$1.off" ]; then echo power:0; else echo power:1; fi ;;
  "set power 0") : >"$1.request" ;;
  "set power 1") [ ! -e "$1.off" ] || : >"$1.restart" ;;
esac
