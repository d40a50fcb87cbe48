#!/usr/bin/env bash
# Three local Walrus nodes for `make cluster-up`, `cluster-bootstrap` and `cluster-down`.
# WALRUS_CLUSTER_DIR, WALRUS_FIRST_CLIENT_PORT and WALRUS_FIRST_RAFT_PORT move the cluster. The native
# and HTTP ports are the Raft port plus 100 and 200, or the next free ones.

set -euo pipefail

root="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
dir="${WALRUS_CLUSTER_DIR:-$root/.walrus_cluster}"
client_port="${WALRUS_FIRST_CLIENT_PORT:-9091}"
raft_port="${WALRUS_FIRST_RAFT_PORT:-6001}"
program="$root/build/bin/walrus-node.js"

fail() {
  echo "$*" >&2
  exit 1
}

# Checks the command line because process ids are reused.
is_running() {
  local pid command
  pid="$(cat "$dir/node_$1.pid" 2>/dev/null)" || return 1
  command="$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" || ps -ww -p "$pid" -o command= 2>/dev/null)"
  [[ "$command" == *"$program --node-id $1 "* ]]
}

is_free() {
  node -e 'net.createServer().listen(+process.argv[1], "127.0.0.1", process.exit)' "$1" 2>/dev/null
}

check_port() {
  is_free "$1" || fail "port $1 is in use. If run_cluster.sh has it, run: make stop"
}

# Steps by 3, so that the nodes cannot choose the same port. Prints 0 to let the system choose.
free_port() {
  local port
  for ((port = $1; port < $1 + 30; port += 3)); do
    if is_free "$port"; then echo "$port" && return; fi
  done
  echo 0
}

addresses() {
  local n native http seeds="" console=""
  for n in 1 2 3; do
    read -r native http 2>/dev/null <"$dir/node_$n.ports" || continue
    if ((native > 0)); then seeds+=",127.0.0.1:$native"; fi
    if ((http > 0)); then console="${console:-http://127.0.0.1:$http/}"; fi
  done
  echo "Walrus:  ./walrus-cli --addr 127.0.0.1:$client_port"
  if [[ -n "$seeds" ]]; then echo "eg-cli:  ./eg-cli --seeds ${seeds#,}"; fi
  if [[ -n "$console" ]]; then echo "Console: $console"; fi
}

up() {
  local n flags native http stopped=""
  mkdir -p "$dir"
  for n in 1 2 3; do
    if is_running "$n"; then echo "node $n is already running" && continue; fi
    check_port $((client_port + n - 1))
    check_port $((raft_port + n - 1))
    stopped+=" $n"
  done
  # Job control gives each node its own process group, out of reach of Ctrl-C.
  set -m
  for n in $stopped; do
    flags=(--node-id "$n" --data-dir "$dir" --raft-port $((raft_port + n - 1)) --client-port $((client_port + n - 1)))
    if ((n > 1)); then flags+=(--join "127.0.0.1:$raft_port"); fi
    native="$(free_port $((raft_port + 99 + n)))" http="$(free_port $((raft_port + 199 + n)))"
    echo "$native $http" >"$dir/node_$n.ports"
    EASTGUARD_CLIENT_PORT="$native" EASTGUARD_HTTP_PORT="$http" EASTGUARD_HTTP_API=true \
      nohup sh "$program" "${flags[@]}" </dev/null >>"$dir/node_$n.log" 2>&1 &
    echo "$!" >"$dir/node_$n.pid"
    echo "started node $n on 127.0.0.1:$((client_port + n - 1)); its log is $dir/node_$n.log"
  done
  addresses
}

# Whether node $1 knows the topic `logs`, three voters and their leader.
is_ready() {
  local state
  state="$(printf 'STATE logs\nMETRICS\n' | node "$root/build/bin/walrus-cli.js" --addr "127.0.0.1:$((client_port + $1 - 1))" 2>/dev/null | tr -d ' \n')" &&
    [[ "$state" == *'"current_leader":'[123]*'"configs":[[1,2,3]]'* ]]
}

bootstrap() {
  local n other
  echo "waiting for the nodes to form a cluster"
  for n in 1 2 3; do
    while sleep 0.3; do
      for other in 1 2 3; do
        is_running "$other" || fail "node $other is not running: see $dir/node_$other.log, then run make cluster-up"
      done
      if is_ready "$n"; then break; fi
      ((SECONDS < 120)) || fail "node $n is not ready after 120 s: see $dir/node_$n.log"
    done
  done
  echo "the cluster is ready"
  addresses
}

down() {
  local n
  for n in 1 2 3; do
    if is_running "$n"; then kill "$(<"$dir/node_$n.pid")"; fi
  done
  for n in 1 2 3; do
    while is_running "$n"; do
      if ((SECONDS >= 30)); then kill -KILL "$(<"$dir/node_$n.pid")" || true; fi
      sleep 0.1
    done
    rm -f "$dir/node_$n.pid"
  done
  echo "the cluster is stopped; its data stays in $dir"
}

case "${1-}" in
  up | bootstrap | down) "$1" ;;
  *) fail "usage: bash scripts/walrus-cluster.sh up | bootstrap | down" ;;
esac
