# shellcheck shell=bash
# The preflight checks of Deploy/run. All checks run first, so that every problem is reported at once.

PROBLEMS=() WARNINGS=() KEEP_BUILD=''
problem() { PROBLEMS+=("$1"); }
warning() { WARNINGS+=("$1"); }

run_preflight_checks() {
    check_system
    check_processor
    check_swift
    check_memory
    check_disk
    check_address
    check_directories
    local line
    for line in "${WARNINGS[@]}"; do printf 'Warning: %s\n' "$line"; done
    [ "${#PROBLEMS[@]}" -gt 0 ] || return 0
    printf '\nCannot start Warbler. Fix these problems and run the command again:\n\n' >&2
    for line in "${PROBLEMS[@]}"; do printf '  * %s\n' "$line" >&2; done
    printf '\nNothing was changed.\n' >&2
    return 1
}

check_system() {
    local id='' version='' name=''
    if [ -r /etc/os-release ]; then
        id=$(. /etc/os-release && printf '%s' "${ID-}")
        version=$(. /etc/os-release && printf '%s' "${VERSION_ID-}")
        name=$(. /etc/os-release && printf '%s' "${PRETTY_NAME-}")
    fi
    if [ "$id" = debian ] && [ "${version%%.*}" -ge 12 ] 2>/dev/null; then return; fi
    # Debian testing and unstable have no version number.
    if [ "$id" = debian ] && [ -z "$version" ]; then return; fi
    if command -v apt-get >/dev/null && [ "$id" != debian ]; then
        warning "This system is ${name:-not Debian}. Warbler is tested only on Debian 12 and later."
    else
        problem "This system is ${name:-unknown}. Warbler requires Debian 12 or later."
    fi
}

check_processor() {
    case $(uname -m) in
    x86_64 | aarch64) ;;
    *)
        problem "The processor architecture is $(uname -m). Warbler requires x86_64 or aarch64."
        return
        ;;
    esac
    # All stored data is encrypted, and AES is many times slower without hardware support.
    grep -qiwE 'aes' /proc/cpuinfo ||
        problem "Warbler requires a processor with AES instructions. In a virtual machine, enable them for the guest."
}

# Swift is needed only to build. A start from cron has a minimal PATH and uses the existing build.
check_swift() {
    local major minor
    sources_changed || return 0
    read -r major minor < <(swift_version) || true
    if [ -z "${major-}" ] && [ -x "$DAEMON" ] && [ -x "$CLI" ]; then
        warning "The sources have changed, but Swift is not in PATH. Starting the previous build."
        KEEP_BUILD=yes
    elif [ -z "${major-}" ]; then
        problem "Swift is not in PATH. Install Swift 6.2 or later from https://www.swift.org/install/linux/ and add its usr/bin directory to PATH."
    elif [ "$major" -lt 6 ] || { [ "$major" -eq 6 ] && [ "$minor" -lt 2 ]; }; then
        problem "Swift $major.$minor is too old. Install Swift 6.2 or later from https://www.swift.org/install/linux/"
    fi
}

check_memory() {
    local kib mib
    kib=$(awk '/^(MemAvailable|SwapFree):/ { sum += $2 } END { print sum + 0 }' /proc/meminfo)
    mib=$((kib / 1024))
    if [ -z "$KEEP_BUILD" ] && sources_changed && [ "$mib" -lt 3072 ]; then
        problem "The build requires 3072 MiB of free memory, but only $mib MiB is available. Stop other programs or add swap space."
    elif [ "$mib" -lt 512 ]; then
        problem "The server requires 512 MiB of free memory, but only $mib MiB is available."
    fi
}

# Prints the path if it is an existing directory, or otherwise its nearest existing ancestor.
existing_parent() {
    local path=$1
    while [ ! -d "$path" ]; do path=$(dirname "$path"); done
    printf '%s' "$path"
}

free_mib() { df -Pk "$(existing_parent "$1")" | awk 'NR == 2 { print int($4 / 1024) }'; }

check_disk() {
    local free
    if [ ! -x "$DAEMON" ]; then
        free=$(free_mib "$ROOT")
        [ "$free" -ge 4096 ] ||
            problem "The first build requires 4096 MiB of disk space in $ROOT, but only $free MiB is free."
    fi
    free=$(free_mib "$DATA")
    # An existing server may start with less space, and reports low disk space itself.
    [ "$free" -ge 2048 ] || [ -e "$DATA/identity" ] ||
        problem "A new server requires 2048 MiB of disk space in $DATA, but only $free MiB is free. Free some space or choose another directory with --data."
}

is_loopback() {
    case $1 in 127.* | ::1 | localhost) return 0 ;; *) return 1 ;; esac
}

check_address() {
    case $PORT in
    '' | *[!0-9]*)
        problem "--listen must be ADDRESS:PORT, such as 127.0.0.1:8008."
        return
        ;;
    esac
    if [ "$PORT" -lt 1 ] || [ "$PORT" -gt 65535 ]; then
        problem "Port $PORT is invalid. Choose a port from 1 to 65535."
        return
    fi
    if [ -n "$TLS_CERT" ] || [ -n "$TLS_KEY" ]; then
        if [ -z "$TLS_CERT" ] || [ -z "$TLS_KEY" ]; then
            problem "--tls-cert and --tls-key must be used together."
        fi
        [ -z "$TLS_CERT" ] || [ -r "$TLS_CERT" ] || problem "Cannot read the TLS certificate $TLS_CERT."
        [ -z "$TLS_KEY" ] || [ -r "$TLS_KEY" ] || problem "Cannot read the TLS private key $TLS_KEY."
    elif ! is_loopback "$HOST" && [ -z "$BEHIND_PROXY" ]; then
        problem "Plain HTTP is allowed only on a loopback address. To listen on $HOST, add --tls-cert and --tls-key, or add --behind-proxy if a reverse proxy terminates TLS."
    fi
    if [ "$PORT" -lt 1024 ] && [ "$(id -u)" -ne 0 ]; then
        problem "Only root can listen on port $PORT. Choose port 1024 or higher."
    fi
    local own holder
    own=$(running_pid)
    holder=$(port_holder "$PORT")
    # warblerd is not dumpable, so only root can list its file descriptors.
    if [ "$holder" = hidden ] && [ -n "$own" ]; then holder=$own; fi
    if [ -n "$holder" ] && [ "$holder" != "$own" ]; then
        problem "Port $PORT is in use by $(describe_process "$holder"). Stop that process or choose another port with --listen $HOST:PORT."
    fi
}

# Prints the PID of the process that listens on a TCP port. Prints `?` if the process belongs to another
# user, and `hidden` if it belongs to this user but its file descriptors cannot be listed.
port_holder() {
    local hex inode uid link
    printf -v hex '%04X' "$1"
    read -r uid inode < <(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null |
        awk -v port="$hex" \
            '$4 == "0A" { split($2, a, ":"); if (a[2] == port) { print $8, $10; exit } }')
    [ -n "$inode" ] || return 0
    for link in /proc/[0-9]*/fd/*; do
        if [ "$(readlink "$link" 2>/dev/null)" = "socket:[$inode]" ]; then
            link=${link#/proc/}
            printf '%s' "${link%%/*}"
            return
        fi
    done
    if [ "$uid" = "$(id -u)" ]; then printf 'hidden'; else printf '?'; fi
}

describe_process() {
    if [ "$1" = '?' ]; then
        printf 'a process of another user (run ss -ltnp as root to identify it)'
    elif [ "$1" = hidden ]; then
        printf 'one of your processes, probably another warblerd'
    else
        printf '%s (PID %s)' "$(cat "/proc/$1/comm" 2>/dev/null)" "$1"
    fi
}

check_directories() {
    local directory parent
    for directory in "$CONFIG_DIR" "$DATA" "$LOG_DIR" "$RUN_DIR"; do
        parent=$(existing_parent "$directory")
        [ -w "$parent" ] || problem "Cannot use the directory $directory: you do not have write permission for $parent."
    done
    # sockaddr_un holds 107 bytes.
    [ "${#SOCKET}" -le 107 ] ||
        problem "The socket path $SOCKET is longer than 107 bytes. Choose a shorter --run-dir."
}
