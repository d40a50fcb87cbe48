// Observes the public surface of a built checkout from outside, as one fact per line.

import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { statusOf } from '../support/broker-process.ts'
import { within } from '../support/time.ts'
import { load, type Output, run, type Sdk, withBroker } from './checkout.ts'
import { FEATURES, withSecuredBroker } from './features.ts'
import { fileWith, pathsIn, releases, tempDir, unpack } from './fixtures.ts'
import { LEVEL_2, unpackSite, withStoreBroker } from './level-2.ts'
import { LEVEL_3, withFullBroker } from './level-3.ts'
import { LEVEL_4, withTwoCores } from './level-4.ts'
import { typeFacts } from './type-facts.ts'

/** Run in this order against the data fixture. The last two fail. */
const CLIENT_COMMANDS = [
  'create-topic t 1',
  'alter-topic t --config retention_ms=1h',
  'publish t k v',
  'produce t',
  'consume sealed',
  'consume binary',
  'describe-topic sealed',
  'list-topics',
  'describe-cluster',
  'drain-broker compat --undo',
  'perf produce t --records 10',
  'perf consume t',
  'delete-topic t --yes',
  'describe-topic missing',
  'no-such-command',
]

/** Run in this order against the fixture with groups and users. */
const FEATURE_COMMANDS = [
  'list-groups',
  'describe-group native',
  'describe-group kafka',
  'reset-offsets native earliest',
  'delete-group late --yes',
  'merge-ranges split 4 5',
  'split-range split 6',
  'compact compacted',
  'delete-records copied 1 --yes',
  'scrub compacted',
  'health',
  'list-users',
  'list-grants',
  'list-tokens app',
  'create-token app',
  'whoami',
]

/** Run in this order against the fixture with transactions and an object store. */
const LEVEL_2_COMMANDS = [
  'list-transactions',
  'abort-transaction early',
  'abort-transaction late',
  'describe-group g',
  'list-backups',
  'delete-topic offloaded --yes',
  'restore --topic offloaded',
  'describe-topic offloaded',
  'backup',
]

/** Run in this order against the fixture with stored settings and a consistent backup. */
const LEVEL_3_COMMANDS = [
  'describe-config',
  'alter-config auto_balance=off',
  'finalize-upgrade --dry-run',
  'can-stop compat',
  'verify-backup',
  'list-backups',
  'export-orphans',
]

/** Run in this order against the fixture with two cores and waiting records. */
const LEVEL_4_COMMANDS = [
  'describe-group early',
  'retry-record early jobs 0 1',
  'give-up-record late jobs 0 1 --yes',
  'describe-topic payments',
  'lock-user oidc:late',
  'unlock-user oidc:late',
  'can-i consume --topic jobs',
  'rolling-restart --dry-run',
]

const HTTP_READS = [
  '/v1/cluster',
  '/v1/whoami',
  '/v1/topics',
  '/v1/topics/split',
  '/v1/topics/compacted/records',
  '/v1/topics/missing',
  '/v1/groups',
  '/v1/groups/kafka',
]

/** These commands need --yes without a terminal, which release 0.5.0 recorded them without. */
function confirmed(command: string): string {
  return /^(alter-topic|abort-transaction) /.test(command) ? `${command} --yes` : command
}

async function exportFacts(root: string): Promise<string[]> {
  const sdk = await load<Sdk>(root, 'build/src/index.js')
  const testing = await load<object>(root, 'build/src/testing.js')
  return [
    ...Object.keys(sdk).map((name) => `export eastguard ${name}`),
    ...Object.keys(testing).map((name) => `export eastguard/testing ${name}`),
    ...Object.entries(sdk.ERRORS).map(
      ([code, { number, retriable }]) => `error ${code} number=${number} retriable=${retriable}`,
    ),
  ]
}

/** The flags of a command and its subcommands. `only` limits the commands that are visited. */
function flagFacts(root: string, command: string, only?: ReadonlySet<string>): string[] {
  if (only?.has(`command ${command}`) === false) return []
  const help = run(root, `${command} --help`).stdout
  if (!help.includes(`Usage: ${command}`)) return []
  const flags = [...help.matchAll(/^ {2}(?:(-\w), )?(--[\w-]+)( <)?/gm)].flatMap(
    ([, short, long, value]) => [
      `flag ${command} ${long}${value === undefined ? '' : ' <value>'}`,
      ...(short === undefined ? [] : [`flag ${command} ${short} = ${long}`]),
    ],
  )
  const names = /^Usage:.*\[command\]/m.test(help) ? help.match(/(?<=^ {2})[a-z][\w-]+/gm) : null
  const nested = [...new Set(names)].flatMap((name) => flagFacts(root, `${command} ${name}`, only))
  return [`command ${command}`, ...flags, ...nested]
}

/** Every key with its type. Defaults are pinned where clients depend on them. */
function configFacts(root: string): string[] {
  const { stdout } = run(root, 'eastguard --json config show')
  const config = JSON.parse(stdout) as Record<string, { value: unknown }>
  return [
    ...jsonFacts('json [config show] .host', config['host']),
    ...Object.entries(config).map(([key, { value }]) =>
      /^default_|_port$|^host$|^data_dir$/.test(key)
        ? `config ${key} = ${JSON.stringify(value)}`
        : `config ${key}: ${typeof value}`,
    ),
    ...outputFacts('config check', run(root, 'eastguard --json config check')),
  ]
}

/** Exit codes that are expensive to provoke are read from the constants that define them. */
function exitConstantFacts(root: string): string[] {
  const pattern = /\bEXIT_(INTERNAL|DISK|REMOVED|INTERRUPTED|PIPE_CLOSED) = \d+/g
  return pathsIn(join(root, 'src'))
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) => readFileSync(join(root, 'src', path), 'utf8').match(pattern) ?? [])
    .map((constant) => `exit ${constant}`)
}

/** JSON fields and exit codes of the commands that work on a stopped broker's files. */
function fileToolFacts(root: string, release: string): string[] {
  const dir = unpack(release, 'data-dir.json.gz')
  const segment = fileWith(dir, 'topics', 'sealed record 0') ?? ''
  const wal = fileWith(dir, 'wal', 'wal-only record 0') ?? ''
  const facts = [
    ...outputFacts('inspect segment', run(root, 'eastguard --json inspect --digest', segment)),
    ...outputFacts('inspect wal', run(root, 'eastguard --json inspect', wal)),
  ]
  const bytes = readFileSync(segment)
  bytes.write('corrupt', bytes.indexOf('sealed record 0'))
  writeFileSync(segment, bytes)
  return [...facts, ...outputFacts('repair corrupt', run(root, 'eastguard --json repair', dir))]
}

/** JSON fields, exit codes, routes and metrics that need a running broker. */
async function brokerFacts(root: string, release: string): Promise<string[]> {
  const { EastGuard } = await load<Sdk>(root, 'build/src/index.js')
  const dir = unpack(release, 'data-dir.json.gz')
  const facts: string[] = []
  const stopped = await withBroker(root, dir, 'SIGTERM', async (seeds, broker) => {
    {
      await using client = new EastGuard({ seeds })
      await client.admin().createTopic('binary')
      const value = Uint8Array.of(0xff)
      await client.producer().send({ topic: 'binary', key: value, value, headers: { value } })
    }
    const cluster = `eg-cli --json --seeds ${seeds[0]} describe-cluster`
    await within(
      30_000,
      'the first load report',
      () => !run(root, cluster).stdout.includes('"stored_bytes":null'),
    )
    for (const command of CLIENT_COMMANDS) {
      const line = `eg-cli --json --seeds ${seeds[0]} ${confirmed(command)}`
      facts.push(...outputFacts(command, run(root, line)))
    }
    for (const path of ['/healthz', '/readyz', '/metrics']) {
      const response = await fetch(`http://127.0.0.1:${broker.httpPort}${path}`)
      facts.push(`route ${path} ${response.status}`, ...metricFacts(await response.text()))
    }
    for (const [name, dataDir, port] of [
      ['invalid flag', dir, 'x'],
      ['directory in use', dir, 0],
      ['port in use', tempDir(), broker.port],
    ] as const) {
      const ports = `--client-port ${port} --cluster-port 0 --data-port 0 --http-port 0`
      const { status } = run(
        root,
        `eastguard server ${ports} --reserve-bytes 1MiB --data-dir`,
        dataDir,
      )
      facts.push(`exit [server, ${name}] ${status}`)
    }
    return broker
  })
  return [...facts, `exit [server, SIGTERM] ${await stopped.exited}`]
}

/** The commands, Kafka versions and HTTP API of a release that has groups and users. */
async function featureFacts(root: string, release: string): Promise<string[]> {
  if (!releases(FEATURES).includes(release)) return []
  return await withSecuredBroker(root, unpack(release, FEATURES), 'SIGTERM', async (broker) => {
    const cli = `eg-cli --json --seeds ${broker.seeds[0]} --user admin --password-file ${broker.passwordFile}`
    const facts = FEATURE_COMMANDS.flatMap((command) =>
      outputFacts(command, run(root, `${cli} ${command}`)),
    )
    const { token } = await broker.client.access().createToken('admin')
    const get = (path: string): Promise<Response> =>
      fetch(`http://127.0.0.1:${broker.process.httpPort}${path}`, {
        headers: { authorization: `Bearer ${token}` },
      })
    const { paths } = (await (await get('/v1/openapi.json')).json()) as {
      paths: Record<string, object>
    }
    for (const [path, methods] of Object.entries(paths))
      facts.push(...Object.keys(methods).map((method) => `route ${method} ${path}`))
    for (const path of HTTP_READS)
      facts.push(...jsonFacts(`json [GET ${path}] `, await (await get(path)).json()))
    const metrics = async (): Promise<string> => (await get('/metrics')).text()
    await within(60_000, 'a periodic report has the groups', async () =>
      (await metrics()).includes('{group='),
    )
    facts.push(...metricFacts(await metrics()))
    return [...facts, ...(await kafkaFacts(broker.kafkaPort))]
  })
}

async function level2Facts(root: string, release: string): Promise<string[]> {
  if (!releases(LEVEL_2).includes(release)) return []
  return await withStoreBroker(root, unpackSite(release, 1000), 'SIGKILL', async (broker) => {
    const facts = LEVEL_2_COMMANDS.flatMap((command) =>
      outputFacts(
        command,
        run(root, `eg-cli --json --seeds ${broker.seeds[0]} ${confirmed(command)}`),
      ),
    )
    const metrics = await fetch(`http://127.0.0.1:${broker.process.httpPort}/metrics`)
    // Labelled samples appear only after a periodic report.
    const types = metricFacts(await metrics.text()).filter((fact) => !fact.includes(' label '))
    return [...facts, ...types]
  })
}

async function level3Facts(root: string, release: string): Promise<string[]> {
  if (!releases(LEVEL_3).includes(release)) return []
  return await withFullBroker(root, unpack(release, LEVEL_3), 'SIGKILL', async (broker) => {
    const cli = `eg-cli --json --seeds ${broker.seeds[0]} --user admin --password-file ${broker.passwordFile}`
    const caughtUp = () => statusOf('127.0.0.1', broker.httpPort, '/readyz/caught-up')
    await within(30_000, 'the broker catches up', async () => (await caughtUp()) === 200)
    return [
      'route /readyz/caught-up 200',
      ...LEVEL_3_COMMANDS.flatMap((command) =>
        outputFacts(command, run(root, `${cli} ${command}`)),
      ),
    ]
  })
}

async function level4Facts(root: string, release: string): Promise<string[]> {
  if (!releases(LEVEL_4).includes(release)) return []
  return await withTwoCores(root, unpack(release, LEVEL_4), 'SIGKILL', async (broker) => {
    const cli = `eg-cli --json --seeds ${broker.seeds[0]} --user admin --password-file ${broker.passwordFile}`
    return LEVEL_4_COMMANDS.flatMap((command) =>
      outputFacts(command, run(root, `${cli} ${command}`)),
    )
  })
}

/** Each version that ApiVersions 0 advertises. */
async function kafkaFacts(port: number): Promise<string[]> {
  const socket = connect(port, '127.0.0.1')
  socket.write(Buffer.from('0000000a001200000000000bffff', 'hex'))
  let bytes = Buffer.alloc(0)
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk as Buffer])
    if (bytes.length >= 4 && bytes.length >= 4 + bytes.readUInt32BE()) break
  }
  const facts: string[] = []
  for (let at = 14; at < bytes.length; at += 6) {
    for (let version = bytes.readInt16BE(at + 2); version <= bytes.readInt16BE(at + 4); version++)
      facts.push(`kafka api ${bytes.readInt16BE(at)} version ${version}`)
  }
  return facts
}

function metricFacts(text: string): string[] {
  const types = text.match(/(?<=^# TYPE )eastguard_.*/gm) ?? []
  const labels = [...text.matchAll(/^(eastguard_\w+)\{(.*)\}/gm)].flatMap(([, name, pairs]) =>
    (pairs?.match(/\w+(?==")/g) ?? []).map((label) => `${name} label ${label}`),
  )
  return [...types, ...labels].map((fact) => `metric ${fact}`)
}

function outputFacts(name: string, { status, stdout, stderr }: Output): string[] {
  const fields = (text: string, prefix: string): string[] =>
    (text.match(/^\{.*/gm) ?? []).flatMap((line) => jsonFacts(prefix, JSON.parse(line)))
  return [
    `exit [${name}] ${status}`,
    ...fields(stdout, `json [${name}] `),
    ...(status === 0 ? [] : fields(stderr, `json [${name}] stderr `)),
  ]
}

function jsonFacts(path: string, value: unknown): string[] {
  // Whether a field is null can depend on timing, so a null pins only the field's name.
  if (value === null) return [path]
  if (typeof value !== 'object') return [path, `${path}: ${typeof value}`]
  if (Array.isArray(value)) {
    return [`${path}: array`, ...value.flatMap((item) => jsonFacts(`${path}[]`, item))]
  }
  return Object.entries(value).flatMap(([key, item]) => jsonFacts(`${path}.${key}`, item))
}

/** All facts, sorted. Given a snapshot, skips the types and commands that were added since. */
export async function surfaceOf(
  root: string,
  release: string,
  snapshot?: ReadonlySet<string>,
): Promise<string[]> {
  const types = snapshot && new Set([...snapshot].join('\n').match(/(?<=^type )\w+/gm))
  const facts = [
    ...(await exportFacts(root)),
    ...typeFacts(root, types),
    ...flagFacts(root, 'eastguard', snapshot),
    ...flagFacts(root, 'eg-cli', snapshot),
    ...configFacts(root),
    ...exitConstantFacts(root),
    ...fileToolFacts(root, release),
    ...(await brokerFacts(root, release)),
    ...(await featureFacts(root, release)),
    ...(await level2Facts(root, release)),
    ...(await level3Facts(root, release)),
    ...(await level4Facts(root, release)),
  ]
  return [...new Set(facts)].sort()
}
