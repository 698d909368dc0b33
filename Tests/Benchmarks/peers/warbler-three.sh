#!/bin/bash
# Run three Warbler nodes on loopback. Every write is durable on two nodes before it is acknowledged.
# The commands and settings are those of warbler-one.sh. `url` prints the URLs of all three nodes.
PORT=${PORT:-8218} NODES=3 exec "$(dirname "$0")/warbler-one.sh" "$@"
