#!/bin/bash
# Run a three-node etcd cluster on loopback, with plain HTTP and the default fsync behaviour.
#   etcd.sh setup|start|stop|pids|url WORKDIR
# Environment variables, which `setup` saves in WORKDIR/settings:
#   PORT  The client port of the first node. Node i uses PORT+10*i and PORT+10*i+1 (default: 23790).
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"
PORT=${PORT:-23790}
client() { echo $((PORT + 10 * $1)); }
peer() { echo $((PORT + 10 * $1 + 1)); }
case $ACTION in
setup)
  command -v etcd >/dev/null || { echo "A required package is missing. Run: apt-get install etcd-server etcd-client" >&2; exit 1; }
  echo "PORT=$PORT" >"$DIR/settings"
  ;;
start)
  cluster=$(for i in 0 1 2; do printf 'n%s=http://127.0.0.1:%s,' $i "$(peer $i)"; done)
  for i in 0 1 2; do
    run_daemon n$i etcd --name n$i --data-dir "$DIR/n$i" \
      --listen-client-urls "http://127.0.0.1:$(client $i)" --advertise-client-urls "http://127.0.0.1:$(client $i)" \
      --listen-peer-urls "http://127.0.0.1:$(peer $i)" --initial-advertise-peer-urls "http://127.0.0.1:$(peer $i)" \
      --initial-cluster "${cluster%,}" --initial-cluster-state new --initial-cluster-token bench \
      --quota-backend-bytes 8589934592 --auto-compaction-mode revision --auto-compaction-retention 100000 \
      --heartbeat-interval 200 --election-timeout 2000 --logger zap --log-outputs stderr
  done
  for i in 0 1 2; do wait_port "$(client $i)"; done
  for _ in $(seq 50); do
    ETCDCTL_API=3 etcdctl --endpoints "127.0.0.1:$PORT" endpoint health >/dev/null 2>&1 && break; sleep 0.2
  done
  ;;
stop) for i in 0 1 2; do stop_daemon n$i; done ;;
pids) pid_list n0 n1 n2 ;;
url) # The benchmarks send to the leader of every system.
  ETCDCTL_API=3 etcdctl --endpoints "127.0.0.1:$(client 0),127.0.0.1:$(client 1),127.0.0.1:$(client 2)" endpoint status -w simple |
    awk -F', ' '$5 == "true" {print "http://" $1}' ;;
*) usage ;;
esac
