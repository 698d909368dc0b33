#!/bin/bash
# Run one ejabberd node for XMPP group chat, with plaintext passwords and without TLS or rate limits.
#   ejabberd.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT     The XMPP port (default: 8222).
#   ARCHIVE  sqlite or none: where rooms store their messages (default: sqlite).
# With sqlite, a room commits each message before it delivers the message, so delivered messages
# survive a power failure. This script selects WAL mode, which needs one fdatasync per commit;
# ejabberd's default mode needs four and is half as fast. Accounts and rooms are stored in Mnesia
# without syncing. With ARCHIVE=none, messages are delivered but not stored.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
PORT=${PORT:-8222}; ARCHIVE=${ARCHIVE:-sqlite}
LIBS=/usr/lib/$(uname -m)-linux-gnu # Debian installs ejabberd and most of its libraries here.
case $ACTION in
setup)
  ls -d "$LIBS"/ejabberd-* /usr/lib/erlang/lib/p1_sqlite3-* >/dev/null || { echo "A required package is missing. Run: apt-get install ejabberd erlang-p1-sqlite3 sqlite3" >&2; exit 1; }
  printf 'PORT=%s\nARCHIVE=%s\n' "$PORT" "$ARCHIVE" >"$DIR/settings"
  mam=false
  if [ "$ARCHIVE" = sqlite ]; then
    mam=true
    sqlite3 "$DIR/archive.db" 'PRAGMA journal_mode=WAL' >/dev/null # The mode persists in the file.
  fi
  cat >"$DIR/ejabberd.yml" <<Y
hosts: [bench.localhost]
loglevel: warning
listen:
  - {port: $PORT, ip: "127.0.0.1", module: ejabberd_c2s, starttls: false, max_stanza_size: 262144, shaper: none}
auth_password_format: plain
registration_timeout: infinity
sql_type: sqlite
sql_database: "$DIR/archive.db"
access_rules: {anybody: [{allow: all}]}
modules:
  mod_register: {access: anybody, ip_access: anybody}
  mod_muc: {access_create: anybody, max_users: 1000, default_room_options: {mam: $mam}}
Y
  # "never" disables the per-user archives, which do not store room messages.
  if $mam; then echo '  mod_mam: {db_type: sql, default: never}' >>"$DIR/ejabberd.yml"; fi
  ;;
start)
  cd "$DIR"
  export ERL_LIBS=$LIBS EJABBERD_CONFIG_PATH=$DIR/ejabberd.yml EJABBERD_LOG_PATH=$DIR/ejabberd.app.log
  # Without a node name, Erlang opens no distribution port.
  run_daemon ejabberd erl +K true +P 250000 -noinput -mnesia dir "\"$DIR/mnesia\"" -s ejabberd
  wait_port "$PORT"
  ;;
stop) stop_daemon ejabberd ;;
pids) pid_list ejabberd ;;
url) echo "127.0.0.1:$PORT" ;;
*) usage ;;
esac
