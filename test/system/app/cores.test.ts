// One `eastguard server` with several cores.

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '../../../src/app/config/load.ts'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { run } from '../../compat/checkout.ts'
import {
  type BrokerProcess,
  furtherCores,
  isRunning,
  statusOf,
} from '../../support/broker-process.ts'
import { coresServer, PORT_STEP } from '../../support/cores-server.ts'
import { NO_PROC } from '../../support/platform.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { pause, within } from '../../support/time.ts'

const RECORDS = 200
/** A broker starts without the shards that have had no quorum for this long. */
const SHARD_WAIT_MS = 9000

async function setUp(t: TestContext, flags: (dir: string) => string[] = () => []) {
  const dir = tempDir('cores')
  const server = await coresServer(join(dir, 'data'))
  const seeds = [`127.0.0.1:${server.port}`]
  const common = flags(dir)
  const spawn = async (cores: number, ...more: string[]): Promise<BrokerProcess> => {
    const broker = await server.start(cores, [...common, ...more])
    t.after(() => broker.child.kill('SIGKILL'))
    return broker
  }
  return {
    ...server,
    dir,
    spawn,
    async start(cores: number, ...more: string[]): Promise<BrokerProcess> {
      const broker = await spawn(cores, ...more)
      await broker.ready(60_000)
      return broker
    },
    cli(command: string): string {
      const { status, stdout, stderr } = run('.', `eg-cli --seeds ${seeds.join()} ${command}`)
      assert.equal(status, 0, stdout + stderr)
      return stdout
    },
    get: async (path: string) => (await fetch(`http://127.0.0.1:${server.httpPort}${path}`)).text(),
    /** Writes to a topic with a range on every core. */
    async write(): Promise<void> {
      await using client = new EastGuard({ seeds })
      const policy = { partitions: 4, rangeMode: 'fixed', ranges: 4 } as const
      await client.admin().createTopic('orders', { policy })
      await using producer = client.producer()
      await producer.sendBatch(
        Array.from({ length: RECORDS }, (_, i) => ({ topic: 'orders', key: `${i}`, value: 'v' })),
      )
    },
    async count(onUnreadable?: 'skip'): Promise<number> {
      await using client = new EastGuard({ seeds })
      let count = 0
      const options = { topic: 'orders', stopAtEnd: true, ...(onUnreadable && { onUnreadable }) }
      for await (const _ of client.consumer(options)) count++
      return count
    },
  }
}

async function stop(broker: BrokerProcess): Promise<void> {
  broker.child.kill('SIGTERM')
  assert.equal(await broker.exited, 0, broker.log())
}

async function refusal(
  starting: Promise<BrokerProcess>,
  code: number,
  text: RegExp,
): Promise<void> {
  const broker = await starting
  await once(broker.child, 'close')
  assert.equal(await broker.exited, code, broker.log())
  assert.match(broker.log(), text)
}

test('a broker becomes the first of two cores, which share a log, probes, metrics and signals', {
  skip: NO_PROC,
}, async (t) => {
  const server = await setUp(t, (dir) => {
    writeFileSync(join(dir, 'eastguard.yaml'), 'node_number: 7\ndisplay_name: east\n')
    return ['--config', join(dir, 'eastguard.yaml')]
  })
  const alone = await server.start(1)
  assert.deepEqual(furtherCores(alone.child.pid), [])
  assert.doesNotMatch(alone.log() + (await server.get('/metrics')), /"core"|core=/)
  await stop(alone)
  assert.equal(JSON.parse(readFileSync(join(server.dataDir, 'node.json'), 'utf8')).format, 5)

  const broker = await server.start(2)
  const [second = 0] = furtherCores(broker.child.pid)
  const native = `"native":"127.0.0.1:${server.port + PORT_STEP}"`
  await within(10_000, native, () => broker.log().includes(native))
  assert.match(broker.log(), /"nodeName":"7 \(east\)"[^]*"nodeName":"10007 \(east\/2\)"/)
  await server.write()
  const metrics = await server.get('/metrics')
  assert.deepEqual(metrics.match(/^eastguard_ready.*/gm), ['eastguard_ready 1'])
  const produced = metrics.match(
    /(?<=^eastguard_topic_produced_records_total{core.*orders.* )\d+/gm,
  )
  assert.equal(produced?.length, 2, 'both cores take writes')
  assert.equal(Number(produced[0]) + Number(produced[1]), RECORDS)

  writeFileSync(join(server.dir, 'eastguard.yaml'), 'scrub_bytes_per_second: 1MiB\n')
  // As from a terminal, which signals every process.
  process.kill(second, 'SIGHUP')
  broker.child.kill('SIGHUP')
  await within(10_000, 'a reload', () => /"core":2,"key":"scrub_bytes/.test(broker.log()))
  process.kill(second, 'SIGINT')
  await once(broker.child, 'close')
  assert.equal(await broker.exited, 0)
  assert.ok(!isRunning(second))
  const lines = broker
    .log()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  assert.ok(lines.every(({ core }) => core === 1 || core === 2))
  assert.equal(lines.filter(({ msg }) => msg === 'the broker has stopped').length, 2)

  await refusal(
    server.spawn(1),
    2,
    /decommission-broker <server>\/<core> --core-only.*data directory has 2 cores/,
  )
  await assert.rejects(startBroker({ dataDir: server.dataDir }), /has 2 cores/)
  await assert.rejects(startBroker({ config: { cores: 2 } }), /only 'eastguard server'/)

  const check = (cores: number): string => {
    const { status, stdout, stderr } = run(
      '.',
      `eastguard config check --data-dir=${server.dataDir} --cores=${cores}`,
    )
    assert.equal(status === 0, stdout.includes('is valid'))
    return status === 0 ? 'valid' : stderr
  }
  assert.equal(check(2), 'valid')
  assert.match(check(1), /data directory has 2 cores/)
  rmSync(join(server.dataDir, 'core-2'), { recursive: true })
  assert.match(check(2), /core-2\/ is missing/)
})

test('the death of any core ends all, and leaves no lock, port or lost record [long]', {
  skip: NO_PROC,
}, async (t) => {
  const server = await setUp(t)
  let broker = await server.start(3)
  await server.write()
  let cores = furtherCores(broker.child.pid)
  process.kill(cores[0] as number, 'SIGKILL')
  await refusal(Promise.resolve(broker), 1, /core 2 has failed, so the server stops/)
  assert.deepEqual(cores.filter(isRunning), [])

  broker = await server.start(3)
  cores = furtherCores(broker.child.pid)
  broker.child.kill('SIGKILL')
  await within(10_000, 'the orphans end', () => !cores.some(isRunning))

  const squatter = createServer().listen(server.kafkaPort + 2 * PORT_STEP, '127.0.0.1')
  await refusal(
    server.spawn(3),
    4,
    /"core":3.*cannot listen on.*core 3 listens on kafka_port .* 2 \* core_port_step/,
  )
  await once(squatter.close(), 'close')

  await server.start(3)
  assert.equal(await server.count(), RECORDS)
})

test('a new core whose port is taken is not added, so cores can be lowered again [long]', async (t) => {
  const server = await setUp(t)
  const udp = createSocket('udp4').bind(server.clusterPort + PORT_STEP, '127.0.0.1')
  await refusal(
    server.spawn(2),
    4,
    /cannot listen on .*UDP.*core 2 listens on cluster_port/,
  ).finally(() => udp.close())
  const squatter = createServer().listen(server.kafkaPort + PORT_STEP, '127.0.0.1')
  t.after(() => squatter.close())
  const origin = new RegExp(`core 2 listens on kafka_port .${server.kafkaPort}.*core_port_step`)
  await refusal(server.spawn(2), 4, origin)
  await server.start(1)
})

test('cores for which the disk has no room are refused before anything is created [long]', async (t) => {
  const server = await setUp(t)
  await stop(await server.start(2))
  const state = (): unknown => [
    readdirSync(server.dataDir),
    readFileSync(join(server.dataDir, 'node.json')),
  ]
  const before = state()
  const { bavail, bsize } = statfsSync(server.dataDir)
  if (bavail * bsize > 2 ** 40) return t.skip('reserve_bytes cannot cover the free space')
  const flags = [`--reserve-bytes=${bavail * bsize}`, '--wal-file-bytes=1GiB']
  const check = (cores: number) =>
    run('.', `eastguard config check --data-dir=${server.dataDir} --cores=${cores}`, ...flags)
  assert.match(check(4).stderr, /the 2 new cores need 6192 MiB/)
  assert.equal(check(2).status, 0)
  await refusal(server.spawn(4, ...flags), 2, /Start with cores: 2,/)
  assert.deepEqual(state(), before)
  await server.start(2)
})

test('with cores: auto, a full disk passes the check, and the server runs the core that it has [long]', async (t) => {
  if (loadConfig({ given: { cores: 'auto' } }).config.cores === 1)
    return t.skip('this machine fits only one core')
  const server = await setUp(t)
  await stop(await server.start(1))
  const { bavail, bsize } = statfsSync(server.dataDir)
  if (bavail * bsize > 2 ** 39) return t.skip('reserve_bytes cannot cover the free space')
  const flags = ['--cores=auto', `--reserve-bytes=${2 * bavail * bsize}`]
  const checked = run('.', `eastguard config check --data-dir=${server.dataDir}`, ...flags)
  assert.equal(checked.status, 0, checked.stderr)
  assert.match(checked.stdout, /warning: cores is \d+, but .*Start with cores: 1,/)
  const broker = await server.spawn(1, ...flags)
  await broker.ready(60_000)
  await within(10_000, 'the warning', () => /only 1 of \d+ cores run/.test(broker.log()))
  assert.match(broker.log(), /Start with cores: 1,/)
  assert.ok(!existsSync(join(server.dataDir, 'core-2')))
  await stop(broker)
})

test('a core that has never reached the first one does not keep that from starting [long]', async (t) => {
  const server = await setUp(t)
  // Nothing listens there, as behind a NAT that does not forward the machine's own packets.
  const unreachable = `--advertise-cluster-port=${server.clusterPort + 3 * PORT_STEP}`
  for (let starts = 0; starts < 2; starts++) {
    const broker = await server.spawn(2, unreachable)
    const isStarted = (): boolean =>
      broker.log().includes('the broker is ready') && broker.log().includes('"core":2')
    await within(30_000, () => broker.log(), isStarted)
    await stop(broker)
  }
})

test('the cores of a lone server wait for a slow one, and start with all shards [long]', {
  skip: NO_PROC,
}, async (t) => {
  const server = await setUp(t)
  let broker = await server.start(3)
  server.cli('describe-cluster --wait 50')
  await stop(broker)
  broker = await server.spawn(3)
  const slow = await within(30_000, 'the cores start', () => furtherCores(broker.child.pid)[1])
  process.kill(slow, 'SIGSTOP')
  await pause(SHARD_WAIT_MS)
  process.kill(slow, 'SIGCONT')
  await broker.ready(60_000)
  assert.doesNotMatch(broker.log(), /has a quorum again/)
})

test('a removed server exits with code 6 once all its cores are empty, and adds none at its next start [long]', async (t) => {
  const staying = await setUp(t)
  await staying.start(1, '--default-replication-factor=1')
  const leaving = await setUp(t)
  const seed = `--join-seed-nodes=127.0.0.1:${staying.clusterPort}`
  const broker = await leaving.start(2, seed, '--node-number=2', '--default-replication-factor=1')
  await leaving.write()
  staying.cli('drain-broker 2')
  staying.cli('describe-cluster --wait 50')
  staying.cli('remove-broker 2 --yes')
  assert.equal(await broker.exited, 6)
  assert.equal(await staying.count(), RECORDS)

  const coreDirs = (): string[] =>
    readdirSync(leaving.dataDir).filter((name) => name.includes('core'))
  const before = coreDirs()
  await refusal(leaving.spawn(2, seed), 6, /removed from its cluster/)
  assert.deepEqual(coreDirs(), before)
  assert.doesNotMatch(broker.log(), /Lower cores/)
})

test("a new server that waits for another's further core says which seeds to list [long]", async (t) => {
  const [server, other] = [await setUp(t), await setUp(t)]
  const broker = await server.spawn(
    1,
    `--join-seed-nodes=127.0.0.1:${other.clusterPort + PORT_STEP}`,
  )
  await within(30_000, 'a warning', () => broker.log().includes('a seed is unavailable'))
  assert.match(broker.log(), /list only the first in join_seed_nodes/)
})

test('a lost core is refused until repair gives it up, and a new one takes its place [long]', async (t) => {
  const server = await setUp(t)
  const first = await server.start(2)
  // The procedure needs other servers, which keep the quorum of the lost core's shards.
  for (const other of [await setUp(t), await setUp(t)])
    await other.start(1, `--join-seed-nodes=127.0.0.1:${server.clusterPort}`)
  server.cli('describe-cluster --wait 50')
  await server.write()
  await stop(first)
  rmSync(join(server.dataDir, 'core-2', 'node.json'))
  await refusal(server.spawn(2), 3, /core-2\/node.json is missing/)
  const repair = (flags: string) => run('.', `eastguard repair ${server.dataDir} ${flags}`).status
  const tries = [
    '--without-core 1 --accept-loss',
    '--without-core 2',
    '--without-core 2 --accept-loss',
  ]
  assert.deepEqual(tries.map(repair), [2, 1, 0])
  const broker = await server.spawn(2)
  await within(
    60_000,
    () => broker.log(),
    () => /"core":2.*joined the cluster/.test(broker.log()),
  )
  assert.equal(await server.count(), RECORDS)
})

test('a lone server replaces a lost core, or points to the recovery if shard 0 was on it [long]', async (t) => {
  const server = await setUp(t)
  const first = await server.start(2)
  server.cli('describe-cluster --wait 50')
  await stop(first)
  rmSync(join(server.dataDir, 'core-2', 'node.json'))
  assert.equal(
    run('.', `eastguard repair ${server.dataDir} --without-core 2 --accept-loss`).status,
    0,
  )
  const broker = await server.spawn(2)
  const joined = /"core":2.*joined the cluster/
  await within(
    60_000,
    () => broker.log(),
    () => joined.test(broker.log()) || broker.log().includes('cores run'),
  )
  // The random node ids decide which core holds shard 0.
  const hasLostShard0 = /"shards":\[0[,\]].*have no quorum/.test(broker.log())
  t.diagnostic(`shard 0 is ${hasLostShard0 ? 'lost' : 'kept'}`)
  assert.match(broker.log(), hasLostShard0 ? /cores run: metadata shard 0 has no quorum/ : joined)
})

test('a core whose event loop hangs fails the probes, and dies at the second signal [long]', {
  skip: NO_PROC,
}, async (t) => {
  const server = await setUp(t)
  const hang = join(server.dir, 'hang.cjs')
  writeFileSync(
    hang,
    "process.on('SIGUSR2', () => { for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0) })",
  )
  const { NODE_OPTIONS = '' } = process.env
  process.env['NODE_OPTIONS'] = `--require ${hang}`
  const broker = await server.start(2).finally(() => Object.assign(process.env, { NODE_OPTIONS }))
  const [second = 0] = furtherCores(broker.child.pid)
  process.kill(second, 'SIGUSR2')
  await within(30_000, 'a failed probe', async () => {
    return (await statusOf('127.0.0.1', server.httpPort, '/healthz')) === 503
  })
  assert.equal(await server.get('/healthz'), 'core 2: its process does not answer\n')
  assert.match(await server.get('/metrics'), /^eastguard_ready 0$/m)
  broker.child.kill('SIGTERM')
  await within(10_000, 'the stop begins', () => broker.log().includes('the broker is stopping'))
  broker.child.kill('SIGTERM')
  assert.equal(await broker.exited, 'SIGTERM')
  await within(10_000, 'the orphan ends', () => !isRunning(second))
})

test('cores is lowered after a core was decommissioned, and can rise again [long]', async (t) => {
  const server = await setUp(t, () => ['--display-name=east'])
  let broker = await server.start(2)
  await server.write()
  server.cli('decommission-broker east/2 --core-only --yes')
  await within(
    60_000,
    () => broker.log(),
    () => broker.log().includes('a removed core has stopped'),
  )
  assert.equal(await server.get('/readyz'), 'ready\n')
  await stop(broker)
  assert.doesNotMatch(broker.log(), /empty (the )?data directory/, 'core 1 keeps its records there')
  const [removed = ''] = readdirSync(server.dataDir).filter((name) => name.includes('core'))
  assert.match(removed, /^removed-core-2-/)
  rmSync(join(server.dataDir, removed), { recursive: true })

  broker = await server.start(1)
  assert.equal(await server.count(), RECORDS)
  await stop(broker)
  await server.start(2)
  assert.equal(await server.count(), RECORDS)
})

test('the logs of all cores move with wal_dir, and repair covers every core [long]', async (t) => {
  const server = await setUp(t)
  const walDir = join(server.dir, 'wal')
  const repair = (...flags: string[]) => run('.', `eastguard repair ${server.dataDir}`, ...flags)
  let broker = await server.start(2)
  await server.write()
  assert.match(repair().stderr, /in use/)
  broker.child.kill('SIGKILL')
  await broker.exited

  mkdirSync(walDir)
  broker = await server.start(3, `--wal-dir=${walDir}`)
  assert.equal(await server.count(), RECORDS)
  await stop(broker)
  for (const dir of ['.', 'core-2', 'core-3']) {
    assert.notEqual(readdirSync(join(walDir, dir, 'wal')).length, 0)
    const left = join(server.dataDir, dir, 'wal')
    assert.deepEqual(existsSync(left) ? readdirSync(left) : [], [])
  }
  assert.equal(repair(`--wal-dir=${walDir}`).stdout.match(/nothing is lost/g)?.length, 3)

  rmSync(join(walDir, 'core-2'), { recursive: true })
  await refusal(server.spawn(3, `--wal-dir=${walDir}`), 3, /"core":2.*is missing/)
  const repaired = repair(`--wal-dir=${walDir}`, '--without-wal', '--accept-loss')
  assert.equal(repaired.status, 0, repaired.stderr)
  assert.match(repaired.stdout, /core-2: the following data may be lost[^]*orders/)
  await server.start(3, `--wal-dir=${walDir}`)
  // Nothing tells how much the missing log held, so its ranges continue after a gap, whichever
  // core has the topic's metadata.
  await assert.rejects(server.count(), { code: 'RECORDS_LOST' })
  assert.equal(await server.count('skip'), RECORDS)
})
