#!/bin/sh
# Rescues a damaged data folder in place, so it also works on a mount point. Stop the node first, and run this as the node's user.
#
#   sh rescue.sh FOLDER
#
# The old files go to FOLDER/damaged. A node refuses a folder that holds only that, so an early start cannot serve an empty store.
# If this script is interrupted, run it again.
set -e
folder=${1:?name the data folder}
if [ ! -d "$folder/damaged" ]; then
  mkdir -p "$folder/damaged.part"
  # Without its marker, no node starts on the files that are left.
  if [ -e "$folder/concord-format.json" ]; then mv "$folder/concord-format.json" "$folder/damaged.part/"; fi
  find "$folder/" -mindepth 1 -maxdepth 1 ! -name damaged.part ! -name lost+found -exec mv {} "$folder/damaged.part/" \;
  mv "$folder/damaged.part" "$folder/damaged"
fi
${CONCORD:-concord} restore "$folder/damaged" --data="$folder"
