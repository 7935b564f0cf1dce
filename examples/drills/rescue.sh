#!/bin/sh
# Rescues a damaged data folder in place, so it also works on a mount point. Stop the node first, and run this as the node's user.
#
#   sh rescue.sh FOLDER
#
# The old files go to FOLDER/damaged. A node refuses a folder that holds only that, so an early start cannot serve an empty store.
set -e
folder=${1:?name the data folder}
mkdir "$folder/damaged"
find "$folder/" -mindepth 1 -maxdepth 1 ! -name damaged ! -name lost+found -exec mv {} "$folder/damaged/" \;
${CONCORD:-concord} restore "$folder/damaged" --data="$folder"
