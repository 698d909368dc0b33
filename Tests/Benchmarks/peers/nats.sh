#!/bin/bash
# Run a three-node NATS JetStream cluster on loopback, with file storage.
#   nats.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT  The client port of the first node. Node i uses PORT+10*i and PORT+10*i+1 (default: 24222).
#   SYNC  JetStream's fsync interval; "always" syncs before each acknowledgement (default: unset).
#         Requires nats-server 2.10. Version 2.9 syncs every two minutes, so it can lose
#         acknowledged messages if all nodes lose power.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
PORT=${PORT:-24222}; SYNC=${SYNC:-}
client() { echo $((PORT + 10 * $1)); }
peer() { echo $((PORT + 10 * $1 + 1)); }
NATS=$(command -v nats-server || echo /usr/sbin/nats-server)
case $ACTION in
setup)
  [ -x "$NATS" ] || { echo "A required package is missing. Run: apt-get install nats-server" >&2; exit 1; }
  printf 'PORT=%s\nSYNC=%s\n' "$PORT" "$SYNC" >"$DIR/settings"
  routes=$(for i in 0 1 2; do printf 'nats-route://127.0.0.1:%s, ' "$(peer $i)"; done)
  for i in 0 1 2; do
    cat >"$DIR/n$i.conf" <<C
server_name: n$i
host: 127.0.0.1
port: $(client $i)
jetstream { store_dir: "$DIR/n$i", max_mem: 1G, max_file: 20G${SYNC:+, sync_interval: $SYNC} }
cluster { name: bench, host: 127.0.0.1, port: $(peer $i), routes: [${routes%, }] }
C
  done
  ;;
start)
  for i in 0 1 2; do run_daemon n$i "$NATS" -c "$DIR/n$i.conf"; done
  for i in 0 1 2; do wait_port "$(client $i)"; done
  sleep 4 # Wait for the JetStream meta group to elect a leader.
  ;;
stop) for i in 0 1 2; do stop_daemon n$i; done ;;
pids) pid_list n0 n1 n2 ;;
url) echo "nats://127.0.0.1:$(client 0)" ;;
*) usage ;;
esac
