#!/bin/sh
# Restarts the nodes of a cluster one at a time, or replaces their disks.
#
#   sh rolling.sh COMMAND URL...
#
# COMMAND gets a node's URL as $1. It stops that node with SIGTERM, waits until the process has ended, and starts it again.
# It may replace the disk in between, but must fail instead if the data folder has no file concord-may-delete.
# Set CONCORD_TOKEN_FILE, CONCORD_TLS_CA and CURL_CA_BUNDLE if the cluster has secrets.
set -e
command=$1
shift
for node in "$@"; do
  ${CONCORD:-concord} may-stop --wait --node="$node" > /dev/null
  sh -c "$command" sh "$node"
  tries=0
  until why=$(curl --fail-with-body --silent --show-error --max-time 10 "$node/readyz" 2>&1); do
    # A new disk may take hours to fill, so this wait has no limit.
    tries=$((tries + 1))
    [ $((tries % 30)) -ne 0 ] || echo "still waiting for $node: $why" >&2
    sleep 1
  done
  echo "$node is ready"
done
