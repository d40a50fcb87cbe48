// What the manual's prose asks of a reader, and the code blocks that cannot simply be run.

interface Page {
  readonly page: string
  /** Commands that the prose asks for before the page's first block. */
  readonly before?: string
}

/** Stands in for an OIDC issuer: writes its keys, and a token for Keycloak's client `billing`. */
const ISSUE_TOKEN = `node - <<'END'
const { generateKeyPairSync, sign } = require('node:crypto')
const { writeFileSync } = require('node:fs')
const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
writeFileSync('keys.json', JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }))
const claims = { iss: 'demo', aud: 'eastguard', sub: 'service-account-billing', roles: ['payments'], exp: Math.floor(Date.now() / 1000) + 3600 }
const body = [{ alg: 'RS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
writeFileSync('billing.jwt', body + '.' + sign('sha256', Buffer.from(body), privateKey).toString('base64url'))
END`

/** Pages that need the default ports for brokers of their own. All others share the README's cluster. */
export const SEPARATE_PAGES: readonly Page[] = [
  { page: 'docs/start.md' },
  { page: 'docs/operate/deploy.md' },
  {
    page: 'docs/operate/maintain.md',
    before: `${[1, 2, 3].map(startBroker).join('\n')}
      export EASTGUARD_SEEDS=127.0.1.1:2921,127.0.1.2:2921,127.0.1.3:2921
      eg-cli create-topic orders --partitions 1; seq 1000 | eg-cli produce orders
      eg-cli consume orders --group billing`,
  },
  {
    page: 'docs/operate/disaster.md',
    before: `bash run_cluster.sh; eg-cli delete-topic hello --yes
      eg-cli create-topic orders --partitions 1; seq 200 | eg-cli produce orders`,
  },
  {
    page: 'docs/operate/backup.md',
    before: `eastguard server --data-dir old-data --object-store-url file://$PWD/production
      for topic in orders payments; do eg-cli create-topic $topic; eg-cli publish $topic key "in $topic"; done`,
  },
  {
    page: 'docs/reference/wal.md',
    before: `mkdir -p mnt/wal
eastguard server --data-dir data
      eg-cli create-topic orders; eg-cli publish orders key 'before the move'`,
  },
  { page: 'docs/operate/object-storage.md' },
  {
    page: 'docs/operate/monitoring.md',
    before: `bash run_cluster.sh
      eg-cli create-topic orders --partitions 1; seq 1000 | eg-cli produce orders
      eg-cli consume orders --group billing; seq 25 | eg-cli produce orders
      eg-cli describe-cluster --wait 120`,
  },
  { page: 'docs/operate/security.md' },
  { page: 'docs/operate/apply.md' },
  {
    page: 'docs/operate/oidc.md',
    before: `echo admin-password-1234 > admin.password; ${ISSUE_TOKEN}
eastguard server --auth required --admin-password-file admin.password --oidc-issuer demo --oidc-audience eastguard --oidc-roles-claim roles --oidc-jwks-file keys.json
      export EASTGUARD_USER=admin EASTGUARD_PASSWORD_FILE=admin.password
      eg-cli create-topic payments`,
  },
  { page: 'docs/reference/walrus.md' },
  {
    page: 'docs/reference/kafka.md',
    before: 'bash run_cluster.sh; eg-cli create-topic orders',
  },
]

export interface SpecialCase extends Page {
  /** Selects the page's blocks that contain it. `before` then precedes each of them. */
  readonly containing: string
  /** Why the block does not run here. */
  readonly skip?: string
  /** For output that stands alone: the command that the prose names. */
  readonly command?: string
  /** Replaces what a reader would adapt, or type at a prompt. */
  readonly edits?: readonly (readonly [string | RegExp, string])[]
  /** For a block that runs until it is interrupted: its output by then, or a command that succeeds by then. */
  readonly until?: RegExp | string
  /** The servers of earlier blocks are stopped first. */
  readonly stopsServers?: boolean
  /** The command that reads a YAML block as eg-cli's profiles. Default: it is a broker's configuration. */
  readonly reader?: string
  readonly prints?: RegExp
}

/** The name asks for the broker number, which the page's commands use. Later brokers replace the third. */
function identity(n: number): string {
  return `--data-dir data-${n} --display-name broker-${n} --rack-label zone-${Math.min(n, 3)}`
}

/** A broker of the cluster in docs/operate/maintain.md. */
export function startBroker(n: number): string {
  const seeds = [1, 2, 3].map((seed) => `127.0.1.${seed}:2922`).join()
  return `eastguard server --host 127.0.1.${n} --join-seed-nodes ${seeds} ${identity(n)}`
}

function endBroker(n: number, signal: string): string {
  const pid = `$(cat data-${n}.pid)`
  return `kill -${signal} ${pid}; while kill -0 ${pid}; do sleep 0.2; done 2>/dev/null`
}

export const RESTART_BROKER =
  'touch data-$BROKER_NUMBER.restart; kill $(cat data-$BROKER_NUMBER.pid)'

const SINGLE_BROKER = 'eastguard server --host 127.0.1.9 --data-dir data-9'

/** The second start discards the write-ahead log's copy of the record. */
const DAMAGE_RECORD = `${SINGLE_BROKER}
  printf '%s\\n' 'create-topic orders -p 1' 'publish orders a intact' 'publish orders b last' | eg-cli --seeds 127.0.1.9:2921
  ${endBroker(9, 'TERM')}
${SINGLE_BROKER}
  ${endBroker(9, 'TERM')}
  mv data-9 data; sed -i s/intact/broken/ $(grep -rl intact data/topics)`

export const SPECIAL_CASES: readonly SpecialCase[] = [
  { page: 'docs/develop/processing.md', containing: 'shipping', until: /shipped two lemons/ },
  {
    page: 'docs/reference/kafka-clients.md',
    containing: 'export',
    skip: 'the client matrix runs it',
  },
  {
    page: 'docs/reference/kafka.md',
    containing: 'admin.properties',
    before: `bash run_cluster.sh stop
      echo admin-password-1234 > admin.password
      printf '%s\\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 \\
        'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin-password-1234";' > admin.properties
eastguard server --auth required --admin-password-file admin.password --kafka-port 9092`,
  },
  {
    page: 'docs/reference/kafka-clients.md',
    containing: 'fetchTopicMetadata',
    prints: /partition: \d+/,
  },
  { page: 'docs/kafka/clients.md', containing: 'eachMessage', until: /from kafkajs/ },
  { page: 'docs/kafka/clients.md', containing: 'export', skip: 'the client matrix runs it' },
  {
    page: 'README.md',
    containing: 'make test',
    edits: [[/^make test.*/m, '']],
    prints: /\nsettled\nproof: published one record/,
  },
  {
    page: 'README.md',
    containing: 'greeters',
    prints: /^stored in partition \d+ at offset 0\n\d+:0 Hello!\n$/,
  },
  {
    page: 'docs/develop/schemas.md',
    containing: 'parcels',
    prints: /'send parcels'[^]*one box[^]*'process parcels'/,
  },
  { page: 'docs/reference/cores.md', containing: '--core-only', skip: 'procedures.soak runs it' },
  { page: 'docs/develop/schemas.md', containing: 'celsius', prints: /^21\.5\n$/ },
  {
    page: 'docs/develop/schemas.md',
    containing: 'SchemaRegistry',
    skip: 'registry-recipe.test.ts runs it',
  },
  { page: 'docs/reference/sdk.md', containing: 'two lemons', prints: /two books/ },
  {
    page: 'docs/develop/consuming.md',
    containing: 'of consumer)',
    until: 'eg-cli describe-group analytics --json | grep \'"lag":0\'',
  },
  { page: 'docs/develop/producing.md', containing: 'event-7', prints: /0\n.*0, a duplicate\n$/ },
  { page: 'docs/develop/processing.md', containing: 'applied', skip: 'make test-install runs it' },
  { page: 'docs/develop/nestjs.md', containing: '@nestjs', skip: 'make test-install runs it' },
  { page: 'docs/develop/nestjs.md', containing: 'CREATE', skip: 'make test-install runs it' },
  { page: 'docs/develop/consuming.md', containing: 'isAlive', prints: /^true\n$/ },
  {
    page: 'docs/develop/processing.md',
    containing: 'RetryAfter',
    prints: /^user2, first\nuser1, first\nuser1, second\n$/,
  },
  { page: 'docs/develop/processing.md', containing: 'not JSON', prints: /^refunded 20$/m },
  {
    page: 'docs/develop/processing.md',
    containing: '--group replay',
    prints: /not JSON[^]*-5.*a refund must be positive/,
  },
  {
    page: 'docs/develop/transactions.md',
    containing: 'consumer.run',
    until: 'eg-cli consume statements --raw | grep -x 250',
  },
  { page: 'docs/develop/consuming.md', containing: 'lastHour', prints: /home[^]*cart[^]*pay/ },
  {
    page: 'docs/develop/transactions.md',
    containing: 'client.pipeline',
    until: 'eg-cli consume totals --raw | grep -x 449',
  },
  {
    page: 'docs/develop/compaction.md',
    containing: 'client.table',
    prints: /^3.25 false 1\ntea 3.25\n$/,
  },
  {
    page: 'docs/kafka/migration.md',
    containing: '',
    skip: 'make test-clients PARTS=mirror runs it',
  },
  ...['elastic', 'orders'].map((name) => ({
    page: `examples/${name}/README.md`,
    containing: 'npm ',
    skip: 'the example has a test of its own',
  })),
  {
    page: 'docs/reference/http-api.md',
    containing: '/tail',
    until: /^data: /m,
    prints: /^(?![^]*"error":\{)/,
  },
  { page: 'docs/reference/walrus.md', containing: '--node-id 1', before: 'make cluster-down' },
  {
    page: 'docs/reference/walrus.md',
    containing: '--client admin',
    stopsServers: true,
    before: 'bash run_cluster.sh --secure',
    prints: /^OK$/m,
  },
  {
    page: 'docs/operate/maintain.md',
    containing: 'systemctl',
    edits: [[/ssh [^']*/, RESTART_BROKER]],
  },
  {
    page: 'docs/operate/maintain.md',
    containing: 'decommission-broker 3',
    before: `${endBroker(3, 'KILL')}
${startBroker(5)}
      until eg-cli describe-cluster | grep dead; do sleep 1; done`,
  },
  {
    page: 'docs/operate/maintain.md',
    containing: '│ broker-4 │',
    before: startBroker(4),
    command: 'eg-cli describe-cluster --wait 120',
  },
  {
    page: 'docs/operate/disaster.md',
    containing: 'loss to accept',
    before: DAMAGE_RECORD,
    command: 'eastguard repair data 2>&1 || test $? = 1',
  },
  {
    page: 'docs/operate/disaster.md',
    containing: 'repaired: start',
    command: 'eastguard repair data --accept-loss',
  },
  {
    page: 'docs/operate/disaster.md',
    containing: 'has ended after',
    skip: 'force-end.test.ts compares it',
  },
  {
    page: 'docs/operate/disaster.md',
    containing: 'survivor:',
    before: `bash run_cluster.sh kill 2; bash run_cluster.sh kill 3
      until eg-cli recover-metadata 2 3 --dry-run; do sleep 1; done`,
    edits: [
      ['survivor', '127.0.0.1'],
      ['lost-2:2921', '127.0.0.1:2931'],
      ['lost-3:2921', '127.0.0.1:2941'],
    ],
    prints: /lost brokers: 2 /,
  },
  {
    page: 'docs/operate/disaster.md',
    containing: 'describe-cluster',
    before: [295, 296]
      .map(
        (n) =>
          `eastguard server --data-dir new-${n} --join-seed-nodes 127.0.0.1:2922 --client-port ${n}1 --cluster-port ${n}2 --data-port ${n}3 --http-port ${n}4`,
      )
      .join('\n'),
  },
  { page: 'docs/operate/disaster.md', containing: 'exported', command: 'eg-cli export-orphans' },
  {
    page: 'docs/operate/disaster.md',
    containing: 'has resumed',
    command: 'eg-cli resume-collection --yes; eg-cli consume orders --skip-unreadable',
  },
  {
    page: 'docs/operate/backup.md',
    containing: 'restore --from',
    stopsServers: true,
    before: 'eastguard server --data-dir new-data --object-store-url file://$PWD/new',
    edits: [[/s3:\/\/bucket/g, 'file://$PWD']],
  },
  {
    page: 'docs/operate/backup.md',
    containing: '--as orders-2',
    before: 'eg-cli backup; eg-cli delete-topic payments --yes',
    edits: [[/$/, 'eg-cli consume payments; eg-cli consume orders-2']],
    prints: /in payments[^]*in orders/,
  },
  {
    page: 'docs/operate/sizing.md',
    containing: 'perf produce',
    edits: [['210000', '3500']],
    prints: /│ +3500 │[^]*p99[^]*│ +80 │ +\d+ │ \d+% +│ \d+ µs/,
  },
  {
    page: 'docs/reference/wal.md',
    containing: '/mnt/wal',
    stopsServers: true,
    edits: [
      [/\/mnt/g, '$PWD/mnt'],
      ['/var/lib/eastguard', 'data'],
      [/$/, 'ls mnt/wal/eastguard/wal; eg-cli consume orders'],
    ],
    prints: /\.wal\n[^]*before the move/,
  },
  {
    page: 'docs/operate/deploy.md',
    containing: 'example.com',
    edits: [
      [/broker-(\d)\.example\.com/g, '127.0.1.$1'],
      [/\/etc\/eastguard\/broker/g, 'certs/broker'],
      [/\/etc\/eastguard\//g, ''],
      ["<<'END'", '<<END'],
      ['s3://bucket', 'file://$PWD'],
    ],
  },
  {
    // The brokers start with the page's environment file, but without root or systemd.
    page: 'docs/operate/deploy.md',
    containing: 'systemctl',
    before: 'set -a; source ./eastguard.env',
    edits: [
      [
        /[^]+/,
        [1, 2, 3]
          .map(
            (n) =>
              `eastguard server --host 127.0.1.${n} --advertise-host 127.0.1.${n} ${identity(n)}`,
          )
          .join('\n'),
      ],
    ],
  },
  {
    page: 'docs/operate/maintain.md',
    containing: 'delete-records',
    edits: [['@-7d', '@-1s']],
    prints: /1000/,
  },
  {
    page: 'docs/operate/security.md',
    containing: 'name: secure',
    before: 'node scripts/make-certs.mjs certs; cp billing.password admin-password',
  },
  {
    page: 'docs/operate/security.md',
    containing: 'cluster keys',
    before: `printf '\\nthe new key of this cluster\\n' >> .test_cluster/secrets/cluster.key
      until [ $(eg-cli describe-cluster | grep -cE '│ [0-9a-f]{6}, ') = 3 ]; do sleep 1; done`,
    command: 'eg-cli describe-cluster',
  },
  ...['eastguard_listener_connections', 'settled'].map((containing) => ({
    page: 'docs/operate/security.md',
    containing,
    skip: 'move-to-tls.soak compares it',
  })),
  ...['systemctl', 'supported level'].map((containing) => ({
    page: 'docs/operate/upgrade.md',
    containing,
    skip: 'docs/upgrade.soak runs it, without ssh and systemd',
  })),
  {
    page: 'docs/operate/oidc.md',
    containing: 'projected:',
    skip: 'make test-chart covers it',
  },
  { page: 'docs/reference/chart.md', containing: '', skip: 'make test-chart covers it' },
  { page: 'docs/operate/kubernetes.md', containing: '', skip: 'make test-chart covers it' },
  {
    page: 'docs/reference/cli.md',
    containing: 'prod:',
    reader: 'eg-cli --profile test list-topics',
  },
  { page: 'docs/reference/backups.md', containing: '$BACKUP', skip: 'cluster/deploy.soak runs it' },
  {
    page: 'docs/reference/oidc.md',
    containing: 'serviceaccount/',
    before: 'node scripts/make-certs.mjs pod; echo token > pod/token',
    edits: [[/\/var\/run\/\S*serviceaccount/g, 'pod']],
  },
  { page: 'docs/operate/oidc.md', containing: 'kcadm.sh', skip: 'make test-keycloak runs it' },
  { page: 'docs/operate/oidc.md', containing: 'readFile', prints: /^\[ 'payments' \]/ },
]
