#!/bin/bash
# Run one or more Warbler nodes on loopback. Every write is durable before it is acknowledged.
#   warbler-one.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT          The HTTP port of the first node; further nodes use the next ports (default: 8208).
#   PEER_PORT     The cluster port of the first node; further nodes use the next ports (default: PORT+500).
#   SERVER_NAME   The Matrix server name (default: bench.localhost).
#   REGISTRATION  open, token or closed (default: open).
#   RATE_LIMITS   on or off; off passes --bench (default: off).
#   NODES         The number of nodes (default: 1).
#   PARTITIONS    The number of partitions (default: that of warblerd).
# WARBLER_BIN is the directory that contains warblerd and warbler (default: .build-test). A data
# directory created with --bench cannot be opened without it, so use a new WORKDIR for new settings.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
ROOT=$(cd "$(dirname "$0")/../../.." && pwd)
PORT=${PORT:-8208}
PEER_PORT=${PEER_PORT:-$((PORT + 500))}
SERVER_NAME=${SERVER_NAME:-bench.localhost}
REGISTRATION=${REGISTRATION:-open}
RATE_LIMITS=${RATE_LIMITS:-off}
NODES=${NODES:-1}
PARTITIONS=${PARTITIONS:-}
WARBLERD=$(realpath -m "${WARBLER_BIN:-$ROOT/.build-test}")/warblerd

FLAGS=()
if [ "$RATE_LIMITS" = off ]; then FLAGS+=(--bench); fi

# Node 1 uses the work directory itself. The other nodes use subdirectories and the next ports.
folder() { if [ "$1" = 1 ]; then echo "$DIR"; else echo "$DIR/node$1"; fi; }
port() { echo $((PORT + $1 - 1)); }
daemon() { if [ "$1" = 1 ]; then echo warblerd; else echo "warblerd$1"; fi; }
# Runs `warbler` for the node with the given number. The output is indented JSON.
ask() { "${WARBLERD%d}" "${@:2}" --socket "$(folder "$1")/admin.sock" --json; }

# Waits until /readyz returns 200, the daemon exits or a minute has passed.
wait_ready() {
    local answer
    for _ in $(seq 600); do
        if ! alive "$(daemon "$1")"; then
            echo "warblerd ended: $(tail -n 3 "$DIR/$(daemon "$1").log")" >&2
            return 1
        fi
        answer=$( (exec 3<>"/dev/tcp/127.0.0.1/$(port "$1")" &&
            printf 'GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&3 &&
            head -n1 <&3) 2>/dev/null) || true
        case $answer in *' 200'*) return 0 ;; esac
        sleep 0.1
    done
    echo "not ready on port $(port "$1"): $answer" >&2
    return 1
}

write_settings() {
    local at
    at=$(folder "$1")
    mkdir -p "$at"
    if [ ! -f "$at/root.key" ]; then
        (umask 077 && od -An -v -tx1 -N32 /dev/urandom | tr -d ' \n' >"$at/root.key")
        echo >>"$at/root.key"
    fi
    cat >"$at/warbler.yaml" <<Y
server:
  name: "$SERVER_NAME"
  registration: $REGISTRATION
  registration_token_file: $([ "$REGISTRATION" = token ] && echo "\"$DIR/token\"" || echo null)
listen:
  - address: "127.0.0.1"
    port: $(port "$1")
data:
  directory: "$at/data"
${PARTITIONS:+partitions:
  count: $PARTITIONS}
keys:
  path: "$at/root.key"
admin:
  socket_path: "$at/admin.sock"
logging:
  level: notice
Y
}

# Joins an additional node to the cluster on its first start.
join() {
    local at words=(cluster add "node$1")
    at=$(folder "$1")
    [ ! -f "$at/data/peers" ] || return 0
    [ -f "$DIR/data/peers" ] || words+=(--address "127.0.0.1:$PEER_PORT")
    ask 1 "${words[@]}" | sed -n 's/.*"token" *: *"\([^"]*\)".*/\1/p' |
        "$WARBLERD" --config "$at/warbler.yaml" ${FLAGS[@]+"${FLAGS[@]}"} --join - \
            --advertise-address "127.0.0.1:$((PEER_PORT + $1 - 1))" >/dev/null
}

start_node() {
    run_daemon "$(daemon "$1")" "$WARBLERD" --config "$(folder "$1")/warbler.yaml" \
        ${FLAGS[@]+"${FLAGS[@]}"}
}

# Waits until all intended voters have become voters.
wait_whole() {
    local seen
    for _ in $(seq 600); do
        seen=$(ask 1 cluster status) || true
        case $seen in *'"failure_tolerance": '$(((NODES - 1) / 2))*) return 0 ;; esac
        sleep 0.1
    done
    echo "the cluster stays as it is: $seen" >&2
    return 1
}

case $ACTION in
setup)
    [ -x "$WARBLERD" ] || {
        echo "$WARBLERD does not exist. Run Deploy/build test, or set WARBLER_BIN." >&2
        exit 1
    }
    cat >"$DIR/settings" <<S
PORT=$PORT
PEER_PORT=$PEER_PORT
SERVER_NAME=$SERVER_NAME
REGISTRATION=$REGISTRATION
RATE_LIMITS=$RATE_LIMITS
NODES=$NODES
PARTITIONS=$PARTITIONS
S
    for node in $(seq "$NODES"); do write_settings "$node"; done
    if [ "$REGISTRATION" = token ] && [ ! -f "$DIR/token" ]; then
        (umask 077 && echo "${TOKEN:-bench}" >"$DIR/token")
    fi
    ;;
start)
    cd "$DIR"
    for node in $(seq "$NODES"); do
        # A node that has already joined needs another running node to become ready.
        if [ "$node" = 1 ] || [ -f "$(folder "$node")/data/peers" ]; then start_node "$node"; fi
    done
    wait_ready 1
    for node in $(seq 2 "$NODES"); do
        join "$node"
        start_node "$node" 2>/dev/null
        wait_ready "$node"
    done
    [ "$NODES" = 1 ] || wait_whole
    ;;
stop) for node in $(seq "$NODES"); do stop_daemon "$(daemon "$node")"; done ;;
pids)
    names=()
    for node in $(seq "$NODES"); do names+=("$(daemon "$node")"); done
    pid_list "${names[@]}"
    ;;
url) for node in $(seq "$NODES"); do echo "http://127.0.0.1:$(port "$node")"; done | paste -sd, ;;
append-url)
    # Print the leader of partition 1, because the benchmarks send to the leader of every system.
    ask 1 user show log >/dev/null 2>&1 || ask 1 user create log --generate-password >/dev/null
    for node in $(seq "$NODES"); do
        ask "$node" status | grep -A1 '"partition": "1"' | grep -q true || continue
        echo "http://127.0.0.1:$(port "$node")/_warbler/bench/append/@log:$SERVER_NAME"
        break
    done
    ;;
*) usage ;;
esac
