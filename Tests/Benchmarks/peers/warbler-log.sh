#!/bin/bash
# Run three Warbler nodes to benchmark the log of one partition. `url` prints the leader's append endpoint.
# The commands and settings are those of warbler-one.sh.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
export PORT=${PORT:-8228} NODES=3 PARTITIONS=1
[ "${1-}" = url ] || exec "$HERE/warbler-one.sh" "$@"
"$HERE/warbler-one.sh" append-url "$2"
