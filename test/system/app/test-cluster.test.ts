import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { EastGuard, RetryAfter } from '../../../src/index.ts'
import { startCluster, type TestClusterOptions } from '../../../src/testing.ts'
import { statusOf } from '../../support/broker-process.ts'
import { readValues } from '../../support/client/read.ts'
import { within } from '../../support/time.ts'

test('a new cluster survives a kill of its first broker, and restarts keep the data', async () => {
  await using cluster = await startCluster({ brokers: 3 })
  await cluster.broker(0).kill()
  assert.equal(cluster.broker(0).pid, undefined)
  await assert.rejects(cluster.healthy(), /broker-1 is down/)
  await using client = new EastGuard({ seeds: cluster.seeds })
  await client.admin().createTopic('orders', { policy: { partitions: 1, replicationFactor: 2 } })
  await client.producer().send({ topic: 'orders', value: 'one' })
  await cluster.broker(0).restart()
  await Promise.all(cluster.brokers.map((broker) => broker.restart()))
  await cluster.healthy()

  const values = await readValues(client, 'orders')
  assert.deepEqual(values, ['one'])
  await client.close()
  await cluster.stop()
  assert.equal(existsSync(cluster.broker(0).dataDir), false)
  await assert.rejects(cluster.broker(1).restart(), { code: 'BROKER_STOPPED' })
})

test('each test cluster broker gets its own configuration, and a failed start shows the log', async () => {
  await using cluster = await startCluster({
    brokers: 2,
    config: (index) => ({ display_name: `n${index}` }),
  })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const { brokers } = await client.admin().describeCluster()
  assert.deepEqual(brokers.map(({ displayName }) => displayName).sort(), ['n0', 'n1'])
  assert.throws(() => cluster.broker(2), { code: 'INVALID_ARGUMENT' })
  const config = { client_port: cluster.broker(0).port }
  await assert.rejects(startCluster({ brokers: 2, config }), /exited with code 4.*EADDRINUSE/s)
})

test('a test cluster refuses invalid options', async () => {
  for (const options of [3, null, { brokers: 0 }, { brokers: '3' }, { nodes: 3 }, { config: [] }]) {
    await assert.rejects(startCluster(options as TestClusterOptions), { code: 'INVALID_ARGUMENT' })
  }
  for (const config of [{ no_such_key: 1 }, { data_dir: 'x' }, { client_port: 'x' }]) {
    await assert.rejects(startCluster({ config }), { code: 'INVALID_CONFIG' })
  }
})

test('brokers exit when the test process is killed', { timeout: 120_000 }, async (t) => {
  const script = `
    const { startCluster } = await import('eastguard/testing')
    const { httpPort, dataDir } = (await startCluster({ brokers: 1 })).broker(0)
    process.send({ httpPort, dataDir })`
  const parent = spawn(process.execPath, ['--input-type=module', '-e', script], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  t.after(() => parent.kill('SIGKILL'))
  const [broker] = (await once(parent, 'message')) as [{ httpPort: number; dataDir: string }]
  const status = (): Promise<unknown> => statusOf('127.0.0.1', broker.httpPort, '/healthz')
  assert.equal(await status(), 200)
  parent.kill('SIGKILL')
  await within(60_000, 'the broker ends', async () => (await status()) === undefined)
  rmSync(dirname(broker.dataDir), { recursive: true })
})

test('advanceTime moves the schedules and retries of a cluster, through kills and restarts [long]', async () => {
  await using cluster = await startCluster({ brokers: 3 })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const topic = 'orders'
  await client.admin().createTopic(topic, { policy: { partitions: 1 } })
  const producer = client.producer()
  const schedule = (value: string): Promise<unknown> =>
    producer.schedule({ topic, value, delayMs: '30m' })
  const expected: string[] = []
  for (const victim of cluster.brokers) {
    await schedule(victim.name)
    await cluster.advanceTime('29m')
    assert.deepEqual(await readValues(client, topic), expected)
    await victim.kill()
    await cluster.advanceTime('1m')
    expected.push(victim.name)
    assert.deepEqual(await readValues(client, topic), expected)
    await Promise.all([victim.restart(), cluster.advanceTime('1h')])
    await cluster.healthy()
  }

  await schedule('while down')
  await Promise.all(cluster.brokers.map((broker) => broker.kill()))
  await cluster.advanceTime('30m')
  await Promise.all(cluster.brokers.map((broker) => broker.restart()))
  await schedule('last')
  await cluster.advanceTime('29m')
  assert.deepEqual(await readValues(client, topic), [...expected, 'while down'])

  let calls = 0
  const ended = client.consumer({ group: 'g', topic, stopAtEnd: true }).run({
    eachRecord: () => {
      if (++calls === 1) throw new RetryAfter(3_600_000)
    },
  })
  await within(30_000, 'the first call', () => calls === 1)
  await cluster.advanceTime('1h')
  await ended
  assert.equal((await readValues(client, topic)).at(-1), 'last')
})
