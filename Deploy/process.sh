# shellcheck shell=bash
# Starts, probes and stops the server process. Sourced by Deploy/run.

# Prints the server's PID if it is running. The PID in the file may have been reused, so the command
# line of the process must contain this server's configuration file.
running_pid() {
    local pid
    pid=$(cat "$PID_FILE" 2>/dev/null) || return 0
    case $pid in '' | *[!0-9]*) return 0 ;; esac
    local args arg
    mapfile -d '' -t args 2>/dev/null <"/proc/$pid/cmdline" || return 0
    for arg in "${args[@]}"; do
        [ "$arg" != "$CONFIG" ] || printf '%s' "$pid"
    done
}

start_server() {
    (umask 077 && touch "$LOG")
    printf 'Starting Warbler.\n'
    LOG_START=$(wc -c <"$LOG")
    # setsid detaches the server from the terminal. Core dumps are disabled because they could contain keys.
    (
        umask 077
        ulimit -c 0
        ulimit -n "$(ulimit -Hn)" 2>/dev/null
        cd / || exit 1
        # Descriptor 9 is the lock of this script.
        setsid "$DAEMON" --config "$CONFIG" >>"$LOG" 2>&1 </dev/null 9>&- &
        printf '%s\n' "$!" >"$PID_FILE"
    )
    local pid
    pid=$(cat "$PID_FILE")
    # The process has the command line of this shell until it calls exec.
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        [ -z "$(running_pid)" ] || return 0
        [ -d "/proc/$pid" ] || break
        sleep 0.1
    done
    [ -n "$(running_pid)" ] || start_failed
}

# Prints the log of the failed start and the explanation of its last error code.
start_failed() {
    local code
    printf '\nThe server failed to start. The log ends with:\n\n' >&2
    tail -c "+$((${LOG_START:-0} + 1))" "$LOG" | tail -n 20 | sed 's/^/    /' >&2
    code=$(tail -c "+$((${LOG_START:-0} + 1))" "$LOG" | grep -oE '\bE-[A-Z]+(-[A-Z0-9]+)*\b' |
        tail -n 1)
    if [ -n "$code" ]; then
        printf '\n' >&2
        "$CLI" explain "$code" >&2
    fi
    printf '\nThe complete log is in %s.\n' "$LOG" >&2
    return 1
}

# Prints the HTTP status of GET /readyz. Without curl, it uses bash for HTTP and the CLI for HTTPS.
readiness() {
    local output
    if command -v curl >/dev/null; then
        output=$(curl -sk --noproxy '*' -m 5 -w '\n%{http_code}' "$BASE_URL/readyz" 2>/dev/null)
        printf '%s' "${output##*$'\n'}"
    elif [ "$SCHEME" = http ]; then
        output=$(
            exec 2>/dev/null
            exec 3<>"/dev/tcp/$CONNECT_HOST/$PORT" || exit
            printf 'GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&3
            timeout 5 head -n 1 <&3
        )
        printf '%s' "$output" | cut -d' ' -f2
    else
        output=$("$CLI" status --json --socket "$SOCKET" 2>/dev/null)
        if [[ $output =~ '"ready": true' ]]; then printf 200; fi
    fi
}

readiness_reasons() {
    command -v curl >/dev/null || return 0
    curl -sk --noproxy '*' -m 5 "$BASE_URL/readyz" 2>/dev/null | tr -d '\n' | cut -c 1-200
}

# Waits up to 30 minutes, because replaying a long log is slow. Prints the reason every 10 seconds.
wait_until_ready() {
    local began=$SECONDS next=$((SECONDS + 10))
    while [ "$(readiness)" != 200 ]; do
        if [ -z "$(running_pid)" ]; then
            start_failed
            return 1
        fi
        if [ "$SECONDS" -ge "$next" ]; then
            next=$((SECONDS + 10))
            printf '  not ready after %s: %s\n' "$(format_duration $((SECONDS - began)))" "$(readiness_reasons)"
        fi
        if [ $((SECONDS - began)) -ge 1800 ]; then
            printf 'The server is running but is not ready after 30 minutes. Check the log in %s.\n' "$LOG" >&2
            return 1
        fi
        sleep 0.2
    done
}

# Requests a graceful shutdown and kills the server after a minute. Acknowledged writes are durable.
stop_server() {
    local pid began=$SECONDS
    pid=$(running_pid)
    if [ -z "$pid" ]; then
        rm -f "$PID_FILE"
        return 0
    fi
    kill -TERM "$pid" 2>/dev/null || { printf 'Cannot stop process %s. Run as its owner or as root.\n' "$pid" >&2; return 1; }
    while [ -n "$(running_pid)" ]; do
        if [ $((SECONDS - began)) -ge 60 ]; then
            printf 'Killing the server because it did not stop within a minute. No acknowledged write is lost.\n'
            kill -KILL "$pid" 2>/dev/null
            sleep 1
            break
        fi
        sleep 0.1
    done
    rm -f "$PID_FILE"
}
