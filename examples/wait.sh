# Repeats a command until it succeeds and its output matches every pattern. A pattern after ! must not match. If that takes too long, it
# shows the command's last output and fails.
#
#   sh examples/wait.sh 'curl -sS localhost:8001/status' '"ready":true' '!"status":"dead"'

command=${1:?usage: sh examples/wait.sh COMMAND [PATTERN...]}
shift
seconds=${WAIT_SECONDS:-90}
start=$(date +%s)

# A paused node accepts a connection and never answers. macOS has no timeout command.
run() {
  if type timeout > /dev/null 2>&1; then timeout "$((seconds / 3 + 1))" sh -c "$command"; else sh -c "$command"; fi
}

matches() {
  for pattern; do
    case $pattern in
      !*) printf '%s\n' "$output" | grep -qE -e "${pattern#!}" && return 1 ;;
      *) printf '%s\n' "$output" | grep -qE -e "$pattern" || return 1 ;;
    esac
  done
  return 0
}

report() {
  printf '%s: %s\n  expected: %s\n  got: %s\n' "$1" "$command" "${2:-success}" "${output:-no output}" >&2
}

reported=
until output=$(run 2>&1 < /dev/null) && matches "$@"; do
  waited=$(($(date +%s) - start))
  if [ "$waited" -ge "$seconds" ]; then
    report "Gave up after $seconds s" "$*"
    exit 1
  fi
  if [ "$waited" -ge 15 ] && [ -t 2 ] && [ -z "$reported" ]; then
    report "Still waiting (Ctrl-C stops)" "$*"
    reported=yes
  fi
  sleep 0.2
done
