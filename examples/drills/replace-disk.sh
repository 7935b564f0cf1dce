#!/bin/sh
# Empties the data folder of this machine's node, if other disks hold all its data. Ask `concord may-stop` first.
#
#   sh replace-disk.sh FOLDER
set -e
folder=${1:?name the data folder}
systemctl stop concord
if [ ! -e "$folder/concord-may-delete" ]; then
  echo "$folder is kept: the node's log has the reason" >&2
  systemctl start concord
  exit 1
fi
# Or mount the new disk here.
find "$folder/" -mindepth 1 -delete
systemctl start concord
