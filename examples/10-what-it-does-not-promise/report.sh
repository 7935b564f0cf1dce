# The resource that the lock protects. Appends LINE to a report, unless NUMBER is lower than the last accepted number.
#
#   sh examples/10-what-it-does-not-promise/report.sh NUMBER LINE

last=$(tail -n 1 data/lesson-10/report 2> /dev/null | cut -d ' ' -f 1)
if [ "$1" -lt "${last:-0}" ]; then
  echo "refused: $1 is older than $last"
else
  echo "$1 $2" >> data/lesson-10/report
  echo "taken: $2"
fi
