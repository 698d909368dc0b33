# shellcheck shell=bash
# Argument parsing and process control for the peer scripts, which source this file.
# Each peer keeps its files in the given work directory and listens only on loopback. The scripts
# send signals only to processes that have a PID file in that directory.
set -eu

# Prints the comment at the top of the calling script.
usage() { sed -n '2,/^# shellcheck\|^[^#]/{/^# shellcheck/d; s/^# \?//p}' "$0" >&2; exit 64; }
[ $# -ge 2 ] || usage
ACTION=$1
mkdir -p "$2"
DIR=$(cd "$2" && pwd)
if [ -f "$DIR/settings" ] && [ "$ACTION" != setup ]; then
  # shellcheck source=/dev/null
  . "$DIR/settings"
fi

# run_daemon NAME COMMAND...: Starts COMMAND in the background and writes NAME.log and NAME.pid.
run_daemon() {
  name=$1; shift
  if alive "$name"; then echo "$name is already running" >&2; return 0; fi
  setsid nohup "$@" >>"$DIR/$name.log" 2>&1 </dev/null &
  echo $! >"$DIR/$name.pid"
}

# alive NAME: Succeeds if the process exists and is not a zombie.
alive() {
  [ -f "$DIR/$1.pid" ] || return 1
  case $(sed 's/.*) //' "/proc/$(head -n1 "$DIR/$1.pid")/stat" 2>/dev/null) in "" | Z* | X*) return 1 ;; esac
}

# stop_daemon NAME [SIGNAL]
stop_daemon() {
  alive "$1" || { rm -f "$DIR/$1.pid"; return 0; }
  pid=$(head -n1 "$DIR/$1.pid")
  kill -"${2:-TERM}" "$pid" 2>/dev/null || true
  for _ in $(seq 300); do alive "$1" || break; sleep 0.1; done
  if alive "$1"; then kill -KILL "$pid" || true; fi
  rm -f "$DIR/$1.pid"
}

# wait_port PORT [SECONDS]
wait_port() {
  for _ in $(seq $(( ${2:-60} * 5 ))); do
    if (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; then return 0; fi
    sleep 0.2
  done
  echo "Timed out waiting for 127.0.0.1:$1. See the logs in $DIR." >&2; return 1
}

pid_list() { for n in "$@"; do [ -f "$DIR/$n.pid" ] && head -n1 "$DIR/$n.pid"; done | paste -sd, ; }
