# shellcheck shell=bash
# Manages the additional nodes of a local cluster (`Deploy/run --nodes`). Sourced by Deploy/run.

# Prints the Deploy/run options that select the directories of local node N.
node_options() {
    printf '%s\n' --config-dir "$CONFIG_DIR/nodes/$1" --data "$DATA.nodes/$1" \
        --log-dir "$LOG_DIR/nodes/$1" --run-dir "$RUN_DIR/nodes/$1"
}

# Runs Deploy/run with the given arguments for each additional node.
with_other_nodes() {
    local directory args
    for directory in "$CONFIG_DIR"/nodes/*/; do
        [ -f "$directory/warbler.yaml" ] || continue
        mapfile -t args < <(node_options "$(basename "$directory")")
        "$ROOT/Deploy/run" "${args[@]}" "$@"
    done
}

# Succeeds if node N was removed from the cluster, has destroyed its keys and has exited. A removed node
# that is still running may not have confirmed the key destruction to the other nodes yet.
was_removed() {
    local data=$DATA.nodes/$1 pid
    pid=$(cat "$RUN_DIR/nodes/$1/warblerd.pid" 2>/dev/null)
    [ -f "$data/peers" ] && [ ! -f "$data/keys/CLUSTER-KEYRING" ] && [ ! -d "/proc/${pid:-none}" ] &&
        grep -q "^node $(sed -n 's/^self \([0-9]*\) .*/\1/p' "$data/peers") .* removed\$" "$data/peers"
}

purge_node() {
    local args
    mapfile -t args < <(node_options "$1")
    "$ROOT/Deploy/run" "${args[@]}" --uninstall --purge >/dev/null || exit 1
    printf '\nNode %s was removed from the cluster, so its directories were deleted.\n' "$1"
}

# Prints the number of each additional node.
known_nodes() {
    local directory
    for directory in "$CONFIG_DIR"/nodes/*/; do
        [ ! -f "$directory/warbler.yaml" ] || basename "$directory"
    done
}

# Starts the existing additional nodes in the background. The first node needs a quorum to become ready.
start_known_nodes() {
    local number args
    for number in $(known_nodes); do
        ! was_removed "$number" || continue
        mapfile -t args < <(node_options "$number")
        "$ROOT/Deploy/run" "${args[@]}" >/dev/null 2>&1 9>&- &
    done
}

# Starts the existing additional nodes, and adds new nodes until the cluster has the requested size.
add_nodes() {
    local number args token nodes=() running=()
    wait
    for number in $(known_nodes); do
        if was_removed "$number"; then purge_node "$number"; else nodes+=("$number"); fi
    done
    for ((number = 2; ${#nodes[@]} + 1 < ${NODES:-1}; number++)); do
        [ -d "$CONFIG_DIR/nodes/$number" ] || nodes+=("$number")
    done
    for number in "${nodes[@]}"; do
        mapfile -t args < <(node_options "$number")
        if [ ! -f "$DATA.nodes/$number/peers" ]; then
            token=$("$CLI" cluster add "node-$number" --address 127.0.0.1 --json --socket "$SOCKET" |
                sed -n 's/.*"token": *"\([^"]*\)".*/\1/p')
            [ -n "$token" ] || exit 1
            args+=(--join "$token")
        fi
        if "$ROOT/Deploy/run" "${args[@]}" --listen "$HOST:$((PORT + number - 1))" >"$RUN_DIR/node.out" 2>&1; then
            running+=("$number")
        elif grep -q 'E-NODE-REMOVED' "$RUN_DIR/node.out"; then
            # The node was stopped or still exiting when it was removed, and detected the removal at this start.
            purge_node "$number"
        else
            die "Node $number did not start:" "$(cat "$RUN_DIR/node.out")"
        fi
    done
    rm -f "$RUN_DIR/node.out"
    [ "${#running[@]}" -gt 0 ] || return 0
    [ "${NODES:-1}" -lt 3 ] || wait_for_voters
    printf '\nA cluster of %s nodes is running on this machine. Clients can connect to any node:\n' $((${#running[@]} + 1))
    for number in 1 "${running[@]}"; do
        printf '  %s://%s:%s\n' "$SCHEME" "$CONNECT_HOST" $((PORT + number - 1))
    done
    printf '\nTo check the cluster, run:\n  %s cluster status --socket %s\n' "$CLI" "$SOCKET"
}

# New nodes join as learners. The cluster tolerates a failure only after they have become voters.
wait_for_voters() {
    local deadline=$((SECONDS + 120))
    printf '\nWaiting until the cluster can tolerate a node failure.\n'
    until "$CLI" cluster can-stop --socket "$SOCKET" >/dev/null 2>&1; do
        if [ "$SECONDS" -ge "$deadline" ]; then
            printf 'Warning: the new nodes are still copying data. Do not stop a node yet.\n'
            return
        fi
        sleep 0.5
    done
}

# Prints one line per local node, then the cluster status. Returns 3 if any node is not running.
nodes_status() {
    local number args output status=0 socket=
    if output=$(status_action); then socket=$SOCKET; else status=3; fi
    printf '%s\n' "${output%%$'\n'*}"
    for number in $(known_nodes); do
        ! was_removed "$number" || continue
        mapfile -t args < <(node_options "$number")
        if output=$("$ROOT/Deploy/run" "${args[@]}" --status); then
            socket=${socket:-$RUN_DIR/nodes/$number/admin.sock}
        else
            status=3
        fi
        printf '%s\n' "${output%%$'\n'*}"
    done
    [ -z "$socket" ] || { echo && "$CLI" cluster status --socket "$socket"; } || return
    return "$status"
}
