#!/bin/bash
# Measure the limits of this machine: disk syncs, RocksDB's write-ahead log, AES and loopback HTTP.
#   run.sh WORKDIR [disk|rocksdb|aes|http ...]     (default: all four)
# WORKDIR must be on the disk that you want to measure. Each measurement runs REPS times (default: 3)
# for SECS seconds (default: 2). The script prints the name, unit, best value, median, load average
# and all values of each measurement, and writes the same columns to WORKDIR/limits.tsv.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
[ $# -ge 1 ] || { sed -n '2,/^[^#]/s/^# \?//p' "$0" >&2; exit 64; }
mkdir -p "$1"; W=$(cd "$1" && pwd); shift
PARTS=${*:-disk rocksdb aes http}
REPS=${REPS:-3}; SECS=${SECS:-2}
OUT=$W/limits.tsv; : >"$OUT"
printf '%-58s %10s %12s %12s %6s  %s\n' measure unit best median load1 values

# report NAME UNIT higher|lower VALUE...
report() {
  name=$1 unit=$2 better=$3; shift 3
  order=-g; [ "$better" = higher ] && order=-gr
  sorted=$(printf '%s\n' "$@" | sort $order)
  best=$(echo "$sorted" | head -n1)
  median=$(echo "$sorted" | sed -n "$((($# + 1) / 2))p")
  load=$(cut -d' ' -f1 /proc/loadavg)
  printf '%-58s %10s %12s %12s %6s  %s\n' "$name" "$unit" "$best" "$median" "$load" "$*"
  printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$name" "$unit" "$best" "$median" "$load" "$*" >>"$OUT"
}
field() { sed -n "s/.*\"$1\":\([0-9.]*\).*/\1/p"; }

# The disk is measured twice. Real-time priority shows the latency of the disk itself; the process
# mostly sleeps, so it does not slow down other processes. At normal priority on a busy machine,
# most of the latency is the wait for a CPU.
disk() {
  cc -O2 -Wall -o "$W/fsynclat" "$HERE/fsynclat.c"
  for prio in rt normal; do
    pre=; [ $prio = rt ] && { chrt -f 1 true 2>/dev/null || continue; pre="chrt -f 1"; }
    for mode in append overwrite; do
      for size in 256 1024 4096; do
        ops=() p50=() p99=()
        for _ in $(seq "$REPS"); do
          l=$($pre "$W/fsynclat" "$W" $size "$SECS" $mode)
          ops+=("$(echo "$l" | field ops_per_s)"); p50+=("$(echo "$l" | field p50_us)"); p99+=("$(echo "$l" | field p99_us)")
        done
        report "write+fdatasync $size B, $mode, $prio" ops/s higher "${ops[@]}"
        report "write+fdatasync $size B, $mode, $prio, p50" us lower "${p50[@]}"
        report "write+fdatasync $size B, $mode, $prio, p99" us lower "${p99[@]}"
      done
    done
  done
}

rocksdb() {
  for sync in 1 0; do
    for size in 256 1024; do
      for threads in 1 64; do
        v=()
        for _ in $(seq "$REPS"); do
          rm -rf "$W/rocks"
          # fillrandom is the only fill benchmark that honours --duration.
          v+=("$(timeout 120 db_bench --benchmarks=fillrandom --sync=$sync --db="$W/rocks" --num=50000000 --duration="$SECS" \
            --value_size=$size --key_size=16 --threads=$threads --compression_type=none 2>/dev/null |
            awk '/^fill/ {for (i = 1; i <= NF; i++) if ($i == "ops/sec") print $(i-1)}')")
        done
        name="RocksDB put, WAL synced"; [ $sync = 0 ] && name="RocksDB put, WAL not synced"
        report "$name, $size B, $threads threads" ops/s higher "${v[@]}"
      done
    done
  done
  rm -rf "$W/rocks"
}

aes() {
  for c in aes-256-gcm aes-256-ctr sha256 chacha20-poly1305; do
    for n in 256 1024 16384; do
      v=()
      for _ in $(seq "$REPS"); do
        v+=("$(openssl speed -mr -seconds 1 -bytes $n -evp $c 2>/dev/null | awk -F: '/^\+F:/ {printf "%.0f", $NF / 1e6}')")
      done
      report "$c, $n B blocks, 1 core" MB/s higher "${v[@]}"
    done
  done
}

http() {
  "$HERE/../peers/nginx.sh" setup "$W/nginx"; "$HERE/../peers/nginx.sh" start "$W/nginx"
  url=$("$HERE/../peers/nginx.sh" url "$W/nginx")
  for conns in 1 64; do
    v=() p=()
    for _ in $(seq "$REPS"); do
      o=$(wrk -t1 -c$conns -d"$SECS"s --latency "$url")
      v+=("$(echo "$o" | awk '/Requests\/sec/ {print $2}')")
      p+=("$(echo "$o" | awk '$1 == "50%" {x = $2; if (x ~ /ms$/) x = x * 1000; else if (x ~ /us$/) x += 0; else x = x * 1e6; print x + 0}')")
    done
    report "nginx static 54 B over loopback, $conns connections" req/s higher "${v[@]}"
    report "nginx static 54 B over loopback, $conns connections, p50" us lower "${p[@]}"
  done
  "$HERE/../peers/nginx.sh" stop "$W/nginx"
}

for p in $PARTS; do $p; done
