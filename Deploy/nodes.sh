# shellcheck shell=bash
# Further nodes on this machine (`Deploy/run --nodes`). Sourced by Deploy/run, never run.

# The words that make this script speak of the Nth node on this machine.
other_node() {
    printf '%s\n' --config-dir "$CONFIG_DIR/nodes/$1" --data "$DATA.nodes/$1" \
        --log-dir "$LOG_DIR/nodes/$1" --run-dir "$RUN_DIR/nodes/$1"
}

# Runs an action for each further node on this machine.
with_other_nodes() {
    local folder words
    for folder in "$CONFIG_DIR"/nodes/*/; do
        [ -f "$folder/warbler.yaml" ] || continue
        mapfile -t words < <(other_node "$(basename "$folder")")
        "$ROOT/Deploy/run" "${words[@]}" "$@"
    done
}

# Whether the cluster has removed the Nth node, and it has destroyed its keys: nothing of it can be read. Until its
# process has ended, it may still have to say so to the others.
was_removed() {
    local data=$DATA.nodes/$1 pid
    pid=$(cat "$RUN_DIR/nodes/$1/warblerd.pid" 2>/dev/null)
    [ -f "$data/peers" ] && [ ! -f "$data/keys/CLUSTER-KEYRING" ] && [ ! -d "/proc/${pid:-none}" ] &&
        grep -q "^node $(sed -n 's/^self \([0-9]*\) .*/\1/p' "$data/peers") .* removed\$" "$data/peers"
}

forget_node() {
    local words
    mapfile -t words < <(other_node "$1")
    "$ROOT/Deploy/run" "${words[@]}" --uninstall --purge >/dev/null || exit 1
    printf '\nNode %s was removed from the cluster: its folders are gone, too.\n' "$1"
}

# Further nodes that there are on this machine, by number.
known_nodes() {
    local folder
    for folder in "$CONFIG_DIR"/nodes/*/; do
        [ ! -f "$folder/warbler.yaml" ] || basename "$folder"
    done
}

# Starts those that there were beside this one: none of them is ready without the others.
wake_nodes() {
    local number words
    for number in $(known_nodes); do
        ! was_removed "$number" || continue
        mapfile -t words < <(other_node "$number")
        "$ROOT/Deploy/run" "${words[@]}" >/dev/null 2>&1 9>&- &
    done
}

# Starts further nodes on this machine: those that there were, and new ones until there are as many as asked for.
add_nodes() {
    local number words token nodes=() running=()
    wait
    for number in $(known_nodes); do
        if was_removed "$number"; then forget_node "$number"; else nodes+=("$number"); fi
    done
    for ((number = 2; ${#nodes[@]} + 1 < ${NODES:-1}; number++)); do
        [ -d "$CONFIG_DIR/nodes/$number" ] || nodes+=("$number")
    done
    for number in "${nodes[@]}"; do
        mapfile -t words < <(other_node "$number")
        if [ ! -f "$DATA.nodes/$number/peers" ]; then
            token=$("$CLI" cluster add "node-$number" --address 127.0.0.1 --json --socket "$SOCKET" |
                sed -n 's/.*"token": *"\([^"]*\)".*/\1/p')
            [ -n "$token" ] || exit 1
            words+=(--join "$token")
        fi
        if "$ROOT/Deploy/run" "${words[@]}" --listen "$HOST:$((PORT + number - 1))" >"$RUN_DIR/node.out" 2>&1; then
            running+=("$number")
        elif grep -q 'E-NODE-REMOVED' "$RUN_DIR/node.out"; then
            # It was off when the others removed it, or had not ended yet, and has just heard of it.
            forget_node "$number"
        else
            die "Node $number did not start:" "$(cat "$RUN_DIR/node.out")"
        fi
    done
    rm -f "$RUN_DIR/node.out"
    [ "${#running[@]}" -gt 0 ] || return 0
    printf '\nA cluster of %s nodes on this machine. Any client may use any of them:\n' $((${#running[@]} + 1))
    for number in 1 "${running[@]}"; do
        printf '    %s://%s:%s\n' "$SCHEME" "$NEAR_HOST" $((PORT + number - 1))
    done
    printf '\nHow it is:\n    %s cluster status --socket %s\n' "$CLI" "$SOCKET"
}

# A line for each node on this machine, then the cluster as one of them sees it. 3 where one is not running.
nodes_status() {
    local number words said status=0 socket=
    if said=$(status_action); then socket=$SOCKET; else status=3; fi
    printf '%s\n' "${said%%$'\n'*}"
    for number in $(known_nodes); do
        ! was_removed "$number" || continue
        mapfile -t words < <(other_node "$number")
        if said=$("$ROOT/Deploy/run" "${words[@]}" --status); then
            socket=${socket:-$RUN_DIR/nodes/$number/admin.sock}
        else
            status=3
        fi
        printf '%s\n' "${said%%$'\n'*}"
    done
    [ -z "$socket" ] || { echo && "$CLI" cluster status --socket "$socket"; } || return
    return "$status"
}
