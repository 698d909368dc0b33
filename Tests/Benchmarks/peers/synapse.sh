#!/bin/bash
# Run Synapse as a single process, with rate limits and presence disabled.
#   synapse.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT    The HTTP port (default: 8108).
#   DB      sqlite or postgres (default: sqlite).
#   PGPORT  The port of the private PostgreSQL cluster (default: PORT+1000).
#   VENV    The virtual environment that contains Synapse (default: WORKDIR/venv). If it does not
#           exist, `setup` creates it and installs the latest Synapse.
#   BCRYPT  The bcrypt cost (default: 4). Synapse's default of 12 takes about 0.2 s per login, which
#           is too slow to register thousands of users.
#   SECRET  The registration shared secret (default: bench).
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
PORT=${PORT:-8108}; DB=${DB:-sqlite}; PGPORT=${PGPORT:-$((PORT + 1000))}
VENV=${VENV:-$DIR/venv}; BCRYPT=${BCRYPT:-4}; SECRET=${SECRET:-bench}
PGBIN=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n1)

as_pg() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }

pg_start() {
  [ "$DB" = postgres ] || return 0
  as_pg "$PGBIN/pg_ctl" -D "$DIR/pg" -l "$DIR/pg/server.log" -w -t 60 start >/dev/null
  head -n1 "$DIR/pg/postmaster.pid" >"$DIR/postgres.pid"
}
pg_stop() {
  [ "$DB" = postgres ] && [ -f "$DIR/pg/postmaster.pid" ] || return 0
  as_pg "$PGBIN/pg_ctl" -D "$DIR/pg" -m fast -w stop >/dev/null || true
  rm -f "$DIR/postgres.pid"
}

case $ACTION in
setup)
  if [ ! -x "$VENV/bin/python" ]; then
    python3 -m venv "$VENV"
    "$VENV/bin/pip" install -q 'matrix-synapse[postgres]'
  fi
  printf 'PORT=%s\nDB=%s\nPGPORT=%s\nVENV=%s\nBCRYPT=%s\n' "$PORT" "$DB" "$PGPORT" "$VENV" "$BCRYPT" >"$DIR/settings"
  if [ "$DB" = postgres ] && [ ! -d "$DIR/pg" ]; then
    mkdir "$DIR/pg"; [ "$(id -u)" = 0 ] && chown postgres "$DIR/pg"
    (cd / && as_pg "$PGBIN/initdb" -D "$DIR/pg" -A trust -U synapse -E UTF8 --locale=C >/dev/null)
    cat >>"$DIR/pg/postgresql.conf" <<P
port = $PGPORT
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
shared_buffers = 512MB
effective_cache_size = 4GB
max_connections = 60
fsync = on
synchronous_commit = on
P
    (cd / && pg_start)
    (cd / && as_pg "$PGBIN/createdb" -h 127.0.0.1 -p "$PGPORT" -U synapse -T template0 -E UTF8 --locale=C synapse)
    (cd / && pg_stop)
  fi
  if [ "$DB" = postgres ]; then
    database="  name: psycopg2
  args: {user: synapse, database: synapse, host: 127.0.0.1, port: $PGPORT, cp_min: 5, cp_max: 10}"
  else
    database="  name: sqlite3
  args: {database: $DIR/homeserver.db}"
  fi
  off='{per_second: 1000000, burst_count: 1000000}'
  cat >"$DIR/homeserver.yaml" <<Y
server_name: bench.localhost
pid_file: $DIR/synapse.own.pid
public_baseurl: http://127.0.0.1:$PORT/
listeners:
  - {bind_addresses: [127.0.0.1], port: $PORT, type: http, tls: false, resources: [{names: [client], compress: false}]}
database:
$database
log_config: $DIR/log.yaml
media_store_path: $DIR/media
signing_key_path: $DIR/signing.key
registration_shared_secret: $SECRET
macaroon_secret_key: bench
form_secret: bench
report_stats: false
trusted_key_servers: []
federation_domain_whitelist: []
enable_registration: true
enable_registration_without_verification: true
bcrypt_rounds: $BCRYPT
presence: {enabled: false}
user_directory: {enabled: false}
url_preview_enabled: false
caches: {global_factor: 4.0}
rc_message: $off
rc_registration: $off
rc_registration_token_validity: $off
rc_login: {address: $off, account: $off, failed_attempts: $off}
rc_joins: {local: $off, remote: $off}
rc_joins_per_room: $off
rc_invites: {per_room: $off, per_user: $off, per_issuer: $off}
rc_room_creation: $off
rc_presence: {per_user: $off}
rc_user_directory: $off
rc_profile: $off
rc_admin_redaction: $off
rc_key_requests: $off
Y
  cat >"$DIR/log.yaml" <<Y
version: 1
formatters: {plain: {format: '%(asctime)s %(levelname)s %(name)s %(message)s'}}
handlers: {file: {class: logging.FileHandler, formatter: plain, filename: $DIR/synapse.app.log}}
root: {level: WARNING, handlers: [file]}
disable_existing_loggers: false
Y
  "$VENV/bin/python" -m synapse.app.homeserver -c "$DIR/homeserver.yaml" --generate-keys
  ;;
start)
  (cd / && pg_start)
  cd "$DIR"
  run_daemon synapse "$VENV/bin/python" -m synapse.app.homeserver -c "$DIR/homeserver.yaml"
  wait_port "$PORT" 120
  ;;
stop) stop_daemon synapse; (cd / && pg_stop) ;;
pids) pid_list synapse postgres ;;
url) echo "http://127.0.0.1:$PORT" ;;
*) usage ;;
esac
