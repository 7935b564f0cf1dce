# Checks that the node on a port runs in the mode that a lesson needs: default, primary, voters, ring or agree. Prints nothing if it does.
#
#   sh examples/mode.sh 8001 primary

needed=${2:?usage: sh examples/mode.sh PORT MODE}
if ! status=$(curl -sSf --max-time 60 "localhost:$1/status"); then
  echo "No node answers on port $1. Start the nodes with the command of this lesson." >&2
  exit 1
fi

case $status in
  *'"voters":{'*) mode=voters ;;
  *'"primary":{'*) mode=primary ;;
  *'"partitions":{'*) mode=ring ;;
  *'"agreement":{'*) mode=agree ;;
  *) mode=default ;;
esac
[ "$mode" = "$needed" ] && exit
echo "The nodes run in the mode \"$mode\", but this lesson needs \"$needed\"." >&2
echo "Stop them with Ctrl-C, and copy the lesson's whole command: npm passes flags on only after --." >&2
exit 1
