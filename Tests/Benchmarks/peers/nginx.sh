#!/bin/bash
# Run nginx with one small static response, to measure the machine's maximum HTTP throughput.
#   nginx.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT  The HTTP port (default: 8181).
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
PORT=${PORT:-8181}
NGINX=$(command -v nginx || echo /usr/sbin/nginx)
case $ACTION in
setup)
  [ -x "$NGINX" ] || { echo "A required package is missing. Run: apt-get install nginx-light wrk" >&2; exit 1; }
  echo "PORT=$PORT" >"$DIR/settings"
  mkdir -p "$DIR/www"
  printf '{"event_id":"$%s"}' 0123456789012345678901234567890123456789012 >"$DIR/www/r.json"
  chmod -R a+rX "$DIR"
  cat >"$DIR/nginx.conf" <<C
worker_processes auto;
pid $DIR/nginx.own.pid;
error_log $DIR/error.log;
daemon off;
events { worker_connections 4096; }
http {
  access_log off; keepalive_requests 100000000; sendfile on; open_file_cache max=16;
  types { application/json json; }
  client_body_temp_path $DIR/t1; proxy_temp_path $DIR/t2; fastcgi_temp_path $DIR/t3;
  uwsgi_temp_path $DIR/t4; scgi_temp_path $DIR/t5;
  server { listen 127.0.0.1:$PORT; root $DIR/www; }
}
C
  ;;
start) run_daemon nginx "$NGINX" -c "$DIR/nginx.conf"; wait_port "$PORT" ;;
stop) stop_daemon nginx ;;
pids) pid_list nginx ;;
url) echo "http://127.0.0.1:$PORT/r.json" ;;
*) usage ;;
esac
