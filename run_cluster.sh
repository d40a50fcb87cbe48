#!/usr/bin/env bash
# A local cluster of three brokers to play with, in .test_cluster beside this script.
#
#   bash run_cluster.sh                 wipe, build, start three brokers and run a smoke test
#   bash run_cluster.sh --secure        the same with TLS, logins and a cluster key
#   bash run_cluster.sh start [N]       start all stopped brokers, or broker N, keeping data
#   bash run_cluster.sh add             add a broker to the cluster
#   bash run_cluster.sh stop [N]        gracefully stop all brokers, or broker N
#   bash run_cluster.sh kill N          end broker N with SIGKILL, as a crash would
#   bash run_cluster.sh status | logs [N]
#   bash run_cluster.sh clean [N]       stop all, or broker N, and remove the data
#
# Broker N uses broker 1's ports plus 10 * (N - 1). Set broker 1's with EASTGUARD_CLIENT_PORT,
# EASTGUARD_CLUSTER_PORT, EASTGUARD_DATA_PORT and EASTGUARD_HTTP_PORT when creating the cluster.
# Kafka ports are 9092, 9192, 9292 and so on; EASTGUARD_KAFKA_PORT sets the first, or 'off'.
# Walrus ports are 9091, 9191, 9291 and so on; EASTGUARD_WALRUS_PORT sets the first, or 'off'.
# Needs bash and Node.js 20.19 or later with npm.

set -euo pipefail

root="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
dir="${EASTGUARD_TEST_CLUSTER:-$root/.test_cluster}"
client_port="${EASTGUARD_CLIENT_PORT:-2921}"
cluster_port="${EASTGUARD_CLUSTER_PORT:-2922}"
data_port="${EASTGUARD_DATA_PORT:-2923}"
http_port="${EASTGUARD_HTTP_PORT:-2924}"
kafka_port="${EASTGUARD_KAFKA_PORT:-9092}"
walrus_port="${EASTGUARD_WALRUS_PORT:-9091}"
# An existing cluster keeps its ports, regardless of the environment.
ports_file="$dir/ports"
if (($# > 0)) && [[ "$1" != --secure && -f "$ports_file" ]]; then read -r client_port cluster_port data_port http_port saved_kafka_port saved_walrus_port <"$ports_file"; fi
kafka_port="${saved_kafka_port:-$kafka_port}"
walrus_port="${saved_walrus_port:-$walrus_port}"
# Older ports files have no data port.
if [[ -z "$http_port" ]]; then http_port="$data_port" data_port=$((client_port + 2)); fi
# Brokers warn about unknown EASTGUARD_ variables, and only this script uses this one.
unset EASTGUARD_TEST_CLUSTER
server="$root/build/bin/eastguard.js"
cli="$root/build/bin/eg-cli.js"
secrets="$dir/secrets"
brokers=3
# Start-up times out after this long without progress.
ready_within_s=60
tell_after_s=3
# Replication times out after this long without progress.
settled_within_s=120
stop_within_s=20

say() { printf '%s\n' "$*"; }
fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

port_of() { printf '%s' $(($1 + 10 * ($2 - 1))); }
client_of() { port_of "$client_port" "$1"; }
cluster_of() { port_of "$cluster_port" "$1"; }
data_of() { port_of "$data_port" "$1"; }
http_of() { port_of "$http_port" "$1"; }
log_of() { printf '%s' "$dir/broker-$1.log"; }
pid_file_of() { printf '%s' "$dir/broker-$1.pid"; }

source "$root/scripts/secure-cluster.sh"

# The numbers of the brokers that have data here, in order.
known() {
  local path
  for path in "$dir"/broker-*/; do
    [[ -d "$path" ]] && basename "$path"
  done | sed 's/^broker-//' | grep -E '^[0-9]+$' | sort -n || true
}

# Whether broker $1 has stored a cluster id. Only then can it be a seed.
has_cluster() { grep -qs '"cluster": *{' "$dir/broker-$1/node.json"; }

running() {
  local n
  for n in $(known); do
    if our_pid "$n" >/dev/null; then say "$n"; fi
  done
}

# Prints the pid of broker $1 if it is running. Checks the command line because pids are reused.
our_pid() {
  local pid command file
  file="$(pid_file_of "$1")"
  [[ -f "$file" ]] || return 1
  pid="$(<"$file")"
  [[ "$pid" =~ ^[0-9]+$ ]] && kill -0 "$pid" 2>/dev/null || return 1
  if [[ -r "/proc/$pid/cmdline" ]]; then
    command="$(tr '\0' ' ' <"/proc/$pid/cmdline")"
  else
    command="$(ps -p "$pid" -o command= 2>/dev/null || true)"
  fi
  [[ "$command" == *"$root/build/"*"/eastguard.js server"*"--data-dir $dir/broker-$1 "* ]] || return 1
  printf '%s' "$pid"
}

# Whether the build is newer than its sources.
is_built() {
  local sources=("$root/src" "$root/scripts" "$root"/*.json "$root/node_modules/.package-lock.json")
  [[ -f "$server" && -f "$cli" && -z "$(find "${sources[@]}" -newer "$server" 2>/dev/null)" ]]
}

install_and_build() {
  bash "$root/scripts/check-node.sh"
  if [[ ! -f "$root/node_modules/.package-lock.json" || "$root/package-lock.json" -nt "$root/node_modules/.package-lock.json" ]]; then
    say "running npm ci, which replaces node_modules: it is missing or older than package-lock.json"
    (cd "$root" && npm ci --no-audit --no-fund --loglevel=error)
  fi
  if is_built; then return; fi
  say "building"
  (cd "$root" && npm run -s build)
}

need_build() {
  [[ -f "$cli" ]] || fail "nothing is built yet: bash run_cluster.sh"
}

# Prints the given ports that are in use, TCP or UDP.
ports_in_use() {
  node -e '
    const net = require("node:net"), udp = require("node:dgram")
    const host = "127.0.0.1"
    const tcp = (port) => new Promise((done) => {
      const server = net.createServer().once("error", () => done(false))
      server.listen({ port, host, exclusive: true }, () => server.close(() => done(true)))
    })
    const datagrams = (port) => new Promise((done) => {
      const socket = udp.createSocket("udp4").once("error", () => done(false))
      socket.bind({ port, address: host, exclusive: true }, () => socket.close(() => done(true)))
    })
    const [, client, cluster, data, http] = process.argv.map(Number)
    Promise.all([tcp(client), tcp(cluster), datagrams(cluster), tcp(data), tcp(http)]).then((free) => {
      const taken = [client, cluster, cluster, data, http].filter((_, i) => !free[i])
      console.log([...new Set(taken)].join(" "))
    })
  ' "$@"
}

check_ports() {
  local taken
  taken="$(ports_in_use "$(client_of "$1")" "$(cluster_of "$1")" "$(data_of "$1")" "$(http_of "$1")")"
  [[ -z "$taken" ]] ||
    fail "broker $1 cannot start: port $taken on 127.0.0.1 is in use by another program. Stop it, or choose other ports:
  EASTGUARD_CLIENT_PORT=3921 EASTGUARD_CLUSTER_PORT=3922 EASTGUARD_DATA_PORT=3923 EASTGUARD_HTTP_PORT=3924 bash run_cluster.sh"
}

# Prints broker $1's Kafka port. A port in use is skipped, since every broker needs a listener.
choose_kafka_port() {
  local usual port
  if [[ ! "$kafka_port" =~ ^[1-9][0-9]*$ ]]; then printf '%s' "$kafka_port" && return; fi
  usual=$((kafka_port + 100 * ($1 - 1)))
  port="$usual"
  while ((port < usual + 99)) && [[ -n "$(ports_in_use "$port" 0 0 0)" ]]; do port=$((port + 1)); done
  if ((port != usual)); then say "notice: port $usual is in use, so broker $1 serves Kafka clients on $port" >&2; fi
  printf '%s' "$port"
}

# Prints broker $1's Walrus port, or 'off' if it is in use.
choose_walrus_port() {
  if [[ ! "$walrus_port" =~ ^[1-9][0-9]*$ ]]; then printf '%s' "$walrus_port" && return; fi
  local port=$((walrus_port + 100 * ($1 - 1)))
  if [[ -n "$(ports_in_use "$port" 0 0 0)" ]]; then
    say "notice: port $port is in use, so broker $1 does not serve Walrus clients" >&2
    port=off
  fi
  printf '%s' "$port"
}

# Prints the running brokers' addresses for listener $1 (kafka or walrus), comma-separated.
addresses_of() {
  local n port list=""
  for n in $(running); do
    port="$(cat "$dir/broker-$n.$1" 2>/dev/null || true)"
    if [[ "$port" =~ ^[1-9] ]]; then list+=",127.0.0.1:$port"; fi
  done
  printf '%s' "${list#,}"
}

kafka_hint() {
  local list
  list="$(addresses_of kafka)"
  if [[ -n "$list" ]]; then printf '\n\nWith any Kafka client:\n\n  kcat -b %s -t my_topic -C -e' "$list"; fi
}

walrus_hint() {
  local list example
  list="$(addresses_of walrus)"
  example="./walrus-cli --addr ${list%%,*}"
  if is_secure; then example="needs a client certificate: see docs/reference/walrus.md"; fi
  if [[ -n "$list" ]]; then printf '\n\nWith a Walrus client, on %s:\n\n  %s' "${list//,/, }" "$example"; fi
}

# Prints the other members' cluster addresses. With none, broker $1 bootstraps a new cluster.
seeds_for() {
  local n list=""
  for n in $(known); do
    if [[ "$n" != "$1" ]] && has_cluster "$n"; then list+=",127.0.0.1:$(cluster_of "$n")"; fi
  done
  printf '%s' "${list#,}"
}

# The highest node number so far. The cluster never reuses one, even after 'clean N'.
last_number() {
  local n last=0
  for n in $(known); do if has_cluster "$n"; then last="$n"; fi; done
  cat "$dir/last-number" 2>/dev/null || say "$last"
}

# Names a new broker after the node number that it will get.
choose_name() {
  local number="$1" last name="broker-$1"
  last="$(last_number)"
  if [[ -z "$(seeds_for "$1")" ]]; then last=0; fi
  if ((number <= last)); then
    number=$((last + 1)) name="broker-$((last + 1))-replacing-$1"
    say "notice: node number $1 is used up, so eg-cli and the console show broker $1 as number $number, $name"
  fi
  say "$number" >"$dir/last-number"
  say "$name" >"$dir/broker-$1.name"
}

launch() {
  local n="$1" name seeds prefix=() security=()
  (umask 077 && mkdir -p "$dir/broker-$n")
  printf '%s %s %s %s %s %s\n' "$client_port" "$cluster_port" "$data_port" "$http_port" "$kafka_port" "$walrus_port" >"$ports_file"
  seeds="$(seeds_for "$n")"
  if ! has_cluster "$n" && [[ ! -f "$dir/broker-$n.name" ]]; then choose_name "$n"; fi
  name="$(cat "$dir/broker-$n.name" 2>/dev/null || say "broker-$n")"
  choose_kafka_port "$n" >"$dir/broker-$n.kafka"
  choose_walrus_port "$n" >"$dir/broker-$n.walrus"
  if is_secure; then
    security=(--tls-cert-file "$secrets/broker.crt" --tls-key-file "$secrets/broker.key" --tls-ca-file "$secrets/ca.crt"
      --auth required --admin-password-file "$secrets/admin.password" --cluster-key-file "$secrets/cluster.key")
  fi
  # Use a new session so that Ctrl-C in this terminal does not reach the broker.
  if command -v setsid >/dev/null 2>&1; then prefix=(setsid); fi
  (
    cd "$dir"
    exec ${prefix[@]+"${prefix[@]}"} sh "$server" server --data-dir "$dir/broker-$n" \
      --client-port "$(client_of "$n")" --cluster-port "$(cluster_of "$n")" --data-port "$(data_of "$n")" --http-port "$(http_of "$n")" \
      --kafka-port "$(<"$dir/broker-$n.kafka")" --walrus-port "$(<"$dir/broker-$n.walrus")" \
      --http-api true ${security[@]+"${security[@]}"} \
      --display-name "$name" --host-label "broker-$n" --join-seed-nodes "$seeds" \
      </dev/null >>"$(log_of "$n")" 2>&1
  ) &
  printf '%s' "$!" >"$(pid_file_of "$n")"
}

# Probes /readyz and prints the reason if not ready. Uses /dev/tcp because starting Node ten times a
# second would take CPU from the broker.
is_ready() {
  local answer=""
  if is_secure; then
    is_ready_over_tls "$1"
    return
  fi
  {
    printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3
    IFS= read -r -d '' -t 2 answer <&3
  } 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$(http_of "$1")" || true
  if [[ "$answer" == HTTP/1.?" 200 "* ]]; then return; fi
  printf '%s' "${answer#*$'\r\n\r\n'}"
  return 1
}

show_log_and_fail() {
  say "$2; the end of its log ($(log_of "$1")):" >&2
  tail -n 20 "$(log_of "$1")" >&2 || true
  exit 1
}

wait_until_ready() {
  local n="$1" pid began=$SECONDS moved=$SECONDS why last="" told=""
  pid="$(<"$(pid_file_of "$n")")"
  until why="$(is_ready "$n")"; do
    kill -0 "$pid" 2>/dev/null || show_log_and_fail "$n" "broker $n exited during start-up"
    # A slow start reports progress, and each change resets the timeout.
    if [[ "$why" != "$last" ]]; then last="$why" moved=$SECONDS; fi
    ((SECONDS - moved < ready_within_s)) || show_log_and_fail "$n" "broker $n is not ready, and made no progress for $ready_within_s s${why:+ ($why)}"
    if [[ "$why" != "$told" ]] && ((SECONDS - began >= tell_after_s)); then
      say "broker $n is not ready yet: $why"
      told="$why" began=$SECONDS
    fi
    sleep 0.1
  done
  say "broker $n is ready on 127.0.0.1:$(client_of "$n") (process $pid)"
}

# Client addresses of the brokers that run, or of all when none does.
client_seeds() {
  local n list=""
  for n in $(running); do list+=",127.0.0.1:$(client_of "$n")"; done
  if [[ -z "$list" ]]; then for n in $(known); do list+=",127.0.0.1:$(client_of "$n")"; done; fi
  printf '%s' "${list#,}"
}

# Ignores credentials in the environment, which may belong to an earlier cluster.
eg() (
  unset EASTGUARD_USER "${!EASTGUARD_PASSWORD@}" "${!EASTGUARD_TOKEN@}" "${!EASTGUARD_CLIENT_TLS@}"
  if is_secure; then set -- --tls-ca-file "$secrets/ca.crt" --user admin --password-file "$secrets/admin.password" "$@"; fi
  node "$cli" --seeds "$(client_seeds)" "$@"
)

# Prints why the cluster is not settled, on one line.
lacks() {
  eg --json describe-cluster 2>/dev/null | node -e '
    const { unsettled } = JSON.parse(require("node:fs").readFileSync(0, "utf8"))
    process.stdout.write(unsettled.join("; "))
  ' 2>/dev/null || true
}

# Waits as long as the cluster makes progress, which can be slow with many ranges.
wait_until_settled() {
  local before now
  say "waiting for metadata and ranges to be fully replicated"
  before="$(lacks)"
  until eg describe-cluster --wait "$settled_within_s"; do
    now="$(lacks)"
    if [[ "$now" == "$before" ]]; then return 1; fi
    say "still making progress; waiting up to $settled_within_s s more"
    before="$now"
  done
}

start_all() {
  local n begun=""
  install_and_build
  for ((n = 1; n <= brokers; n++)); do (umask 077 && mkdir -p "$dir/broker-$n"); done
  for n in $(known); do
    if our_pid "$n" >/dev/null; then say "broker $n is already running"; else begun+=" $n"; fi
  done
  for n in $begun; do check_ports "$n"; done
  # Existing members start together to form a quorum. New brokers join one at a time so that they
  # are numbered in order.
  for n in $begun; do if has_cluster "$n"; then say "starting broker $n" && launch "$n"; fi; done
  for n in $begun; do
    if ! has_cluster "$n"; then say "starting broker $n, which is new" && launch "$n"; fi
    wait_until_ready "$n"
  done
}

start_one() {
  if our_pid "$1" >/dev/null; then
    say "broker $1 is already running"
    return
  fi
  install_and_build
  check_ports "$1"
  say "starting broker $1"
  launch "$1"
  wait_until_ready "$1"
}

add() {
  local last
  need_build
  [[ -n "$(running)" ]] || fail "no broker is running; start the cluster first: bash run_cluster.sh start"
  last="$( (known && last_number) | sort -n | tail -n 1)"
  start_one $((last + 1))
  wait_until_settled
}

# Smoke test: publishes one record and consumes it.
prove() {
  local topic="hello" message="Hello EastGuard!" seen
  eg create-topic "$topic" --if-not-exists --partitions 4 >/dev/null 2>&1
  eg publish "$topic" user123 "$message" >/dev/null
  seen="$(eg consume "$topic" earliest --raw | tail -n 1)"
  [[ "$seen" == "$message" ]] || fail "published '$message' but consumed '$seen'; see bash run_cluster.sh logs"
  say "proof: published one record to '$topic' and consumed it"
}

next_steps() {
  # Bash 3.2 keeps backslashes in a replacement, so the quotes come from a variable.
  local list quoted scheme=http exports="" options="" separator="', '"
  list="$(client_seeds)"
  quoted="'${list//,/$separator}'"
  if is_secure; then
    scheme=https
    printf -v exports '\n  export %s=%q' EASTGUARD_USER admin EASTGUARD_PASSWORD_FILE "$secrets/admin.password" \
      EASTGUARD_CLIENT_TLS_CA_FILE "$secrets/ca.crt" KCAT_CONFIG "$secrets/kcat.conf"
    options=",
    tls: { ca: fs.readFileSync(process.env.EASTGUARD_CLIENT_TLS_CA_FILE) },
    credentials: { user: 'admin', password: fs.readFileSync(process.env.EASTGUARD_PASSWORD_FILE, 'utf8').trim() }"
  fi
  cat <<TEXT

What to type next. List every broker as a seed so that clients can connect if one is down:

  export EASTGUARD_SEEDS=$list$exports
  ./eg-cli                                         a prompt; try 'help'
  ./eg-cli create-topic my_topic
  ./eg-cli publish my_topic user123 "Hello EastGuard!"
  ./eg-cli consume my_topic earliest 1

In a program:

  import { EastGuard } from 'eastguard'
  const client = new EastGuard({ seeds: [$quoted]$options })$(kafka_hint)$(walrus_hint)

Lose a broker, get it back, add one:

  bash run_cluster.sh kill 2
  bash run_cluster.sh status
  bash run_cluster.sh start 2
  bash run_cluster.sh add

eg-cli:  ./eg-cli --seeds $list
Console: $scheme://127.0.0.1:$http_port/
Health:  $scheme://127.0.0.1:$http_port/readyz     logs: bash run_cluster.sh logs     stop: bash run_cluster.sh stop
TEXT
}

# Stops brokers in parallel: handing leadership to a broker that is about to stop is pointless.
stop_these() {
  local n pid deadline stopping=""
  for n in "$@"; do
    if pid="$(our_pid "$n")"; then
      kill -TERM "$pid" 2>/dev/null || true
      stopping+=" $n"
    fi
  done
  if [[ -z "$stopping" ]]; then
    if (($# == 1)); then say "broker $1 is not running"; else say "no broker is running"; fi
  fi
  deadline=$((SECONDS + stop_within_s))
  for n in $stopping; do
    pid="$(<"$(pid_file_of "$n")")"
    while kill -0 "$pid" 2>/dev/null; do
      if ((SECONDS >= deadline)); then
        say "broker $n (process $pid) did not stop within $stop_within_s s; killing it"
        kill -KILL "$pid" 2>/dev/null || true
        break
      fi
      sleep 0.1
    done
    rm -f "$(pid_file_of "$n")"
    say "stopped broker $n (process $pid)"
  done
}

kill_one() {
  local pid
  pid="$(our_pid "$1")" || fail "broker $1 is not running"
  kill -KILL "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
  rm -f "$(pid_file_of "$1")"
  say "killed broker $1 (process $pid); 'bash run_cluster.sh start $1' brings it back"
}

clean_one() {
  stop_these "$1"
  rm -rf "$dir/broker-$1" "$dir/broker-$1".{kafka,walrus,name} "$(log_of "$1")" "$(pid_file_of "$1")"
  say "removed $dir/broker-$1"
}

clean_all() {
  # shellcheck disable=SC2046
  stop_these $(known)
  rm -rf "$dir"
  say "removed $dir"
}

status() {
  local n pid any=""
  need_build
  for n in $(known); do
    if pid="$(our_pid "$n")"; then
      any=yes
      say "broker $n is running (process $pid), data in $dir/broker-$n"
    else
      say "broker $n is not running, data in $dir/broker-$n"
    fi
  done
  if [[ -z "$any" ]]; then
    say "no broker is running"
    return 1
  fi
  eg describe-cluster
}

logs() {
  local n
  if (($# > 0)); then
    [[ -f "$(log_of "$1")" ]] || fail "there is no log yet: $(log_of "$1")"
    cat "$(log_of "$1")"
    return
  fi
  [[ -n "$(known)" ]] || fail "there is no log yet in $dir"
  for n in $(known); do
    say "== broker $n: $(log_of "$n")"
    cat "$(log_of "$n")" 2>/dev/null || true
  done
}

usage="usage: bash run_cluster.sh [--secure | start [N] | add | stop [N] | kill N | status | logs [N] | clean [N]]"
number="${2-}"
if (($# > 2)) || [[ -n "$number" && ! "$number" =~ ^[1-9][0-9]?$ ]]; then fail "$usage"; fi
if [[ -n "$number" ]]; then
  [[ -d "$dir/broker-$number" || ("$1" == start && "$number" -le "$brokers") ]] ||
    fail "there is no broker $number here; existing brokers: $(known | tr '\n' ' ')"
fi

case "${1-}${number:+ N}" in
  '' | --secure)
    if [[ -d "$dir" ]]; then
      say "this wipes the data of the last cluster, in $dir ('bash run_cluster.sh start' keeps it)"
      clean_all
    fi
    if [[ "${1-}" == --secure ]]; then
      install_and_build
      make_secrets
    fi
    start_all
    wait_until_settled
    prove
    next_steps
    ;;
  start)
    start_all
    wait_until_settled
    next_steps
    ;;
  'start N') start_one "$number" ;;
  add) add ;;
  # shellcheck disable=SC2046
  stop) stop_these $(known) ;;
  'stop N') stop_these "$number" ;;
  'kill N') kill_one "$number" ;;
  clean) clean_all ;;
  'clean N') clean_one "$number" ;;
  status) status ;;
  logs) logs ;;
  'logs N') logs "$number" ;;
  help | --help | -h) say "$usage" ;;
  *) fail "$usage" ;;
esac
