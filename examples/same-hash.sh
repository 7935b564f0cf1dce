# Waits until the nodes on two ports have the same data.
#
#   sh examples/same-hash.sh 8001 8003

: "${2:?usage: sh examples/same-hash.sh PORT PORT}"
# uniq counts equal lines.
exec sh "$(dirname "$0")/wait.sh" "curl -sS -w '\n' localhost:$1/store/hash localhost:$2/store/hash | uniq -c" '2 ."hash"'
