# Usage: sh send.sh PORT ORDER...
# Adds each job as BullMQ does: it takes a number, and stores the job under that number.
port=$1
shift
for order in "$@"; do
  if number=$(redis-cli -e -p "$port" INCR last-job 2> /dev/null) && redis-cli -e -p "$port" HSET orders "$number" "$order" > /dev/null; then
    echo "$order: accepted as job $number"
  else
    echo "$order: not accepted"
  fi
done
