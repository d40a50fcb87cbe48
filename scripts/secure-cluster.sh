# The functions behind `run_cluster.sh --secure`. Sourced by that script.

# A cluster created with --secure stays secured until it is wiped.
is_secure() { [[ -d "$secrets" ]]; }

make_secrets() (
  mkdir -p "$dir"
  umask 077
  node "$root/scripts/make-certs.mjs" "$secrets" >/dev/null
  for file in admin.password cluster.key; do
    node -p 'require("node:crypto").randomBytes(32).toString("base64")' >"$secrets/$file"
  done
  printf '%s\n' security.protocol=SASL_SSL "ssl.ca.location=$secrets/ca.crt" sasl.mechanism=SCRAM-SHA-512 \
    sasl.username=admin "sasl.password=$(<"$secrets/admin.password")" >"$secrets/kcat.conf"
  say "wrote certificates, a cluster key and the password of 'admin' to $secrets"
)

# Polls less often than is_ready, because each probe starts Node.
is_ready_over_tls() {
  sleep 0.4
  node -e '
    const [, port, caFile] = process.argv
    const ca = require("node:fs").readFileSync(caFile)
    const request = { host: "127.0.0.1", port, path: "/readyz", ca, agent: false, signal: AbortSignal.timeout(10000) }
    process.exitCode = 1
    require("node:https").get(request, (response) => {
      if (response.statusCode === 200) process.exit(0)
      response.pipe(process.stdout)
    }).on("error", (error) => process.stdout.write(error.message))
  ' "$(http_of "$1")" "$secrets/ca.crt"
}
