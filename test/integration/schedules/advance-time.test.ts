import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { Metafile } from 'esbuild'
import { EastGuard, RetryAfter, type RunOptions } from '../../../src/index.ts'
import { startBroker, type TestBroker } from '../../../src/testing.ts'
import { readAll, readValues } from '../../support/client/read.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { deferred, pause, within } from '../../support/time.ts'

const HOUR_MS = 3_600_000
const topic = 't'

async function connect(broker: TestBroker): Promise<EastGuard> {
  const client = new EastGuard({ seeds: [broker.address] })
  const policy = { partitions: 1, retentionMs: HOUR_MS }
  await client.admin().createTopic(topic, { ifNotExists: true, policy })
  return client
}

/** Sends a record whose first call throws. Resolves after that call, with the number of calls. */
async function failOnce(
  client: EastGuard,
  error: Error,
  run: RunOptions = {},
  autoCommit = true,
): Promise<() => number> {
  await client.producer().send({ topic, value: 'v' })
  let calls = 0
  const [called, onCall] = deferred()
  void client.consumer({ group: 'g', topic, autoCommit }).run({
    ...run,
    eachRecord: () => {
      onCall()
      if (++calls === 1) throw error
    },
  })
  await called
  return () => calls
}

test('advanceTime resolves when the due records are delivered, and moves no timestamp or retention', async () => {
  await using broker = await startBroker({ config: { retention_check_ms: 100 } })
  await using client = await connect(broker)
  const producer = client.producer()
  await producer.send({ topic, value: 'old' })
  await producer.schedule({ topic, value: 'delayed', delayMs: '30m' })
  await producer.schedule({ topic, value: 'later', deliverAt: broker.now() + 48 * HOUR_MS })
  await broker.advanceTime('29m')
  assert.deepEqual(await readValues(client, topic), ['old'])
  await broker.advanceTime(60_000)
  assert.deepEqual(await readValues(client, topic), ['old', 'delayed'])
  await producer.schedule({ topic, value: 'tick', cron: '0 * * * *', scheduleId: 'hourly' })
  await Promise.all([broker.advanceTime('1d'), broker.advanceTime('1d')])
  await pause(300)
  const records = await readAll(client, topic)
  const values = new Set(records.map(({ value }) => String(value)))
  assert.deepEqual([...values].sort(), ['delayed', 'later', 'old', 'tick'])
  assert.ok(records.every(({ timestamp }) => timestamp <= Date.now()))
  assert.equal(Math.round((broker.now() - Date.now()) / 60_000), 48 * 60 + 30)
})

const backoff = { retry: { backoffMs: 2 * HOUR_MS } }
for (const [name, error, run, autoCommit] of [
  ['RetryAfter', new RetryAfter(2 * HOUR_MS), {}, true],
  ['a pause', new RetryAfter(2 * HOUR_MS, { pausesConsumer: true }), {}, true],
  ['a back-off without autoCommit', new Error('busy'), backoff, false],
  ['a non-blocking retry', new Error('busy'), { ...backoff, nonBlockingRetries: true }, true],
] as const)
  test(`advanceTime ends ${name} at its time, and no session`, async () => {
    await using broker = await startBroker()
    await using client = await connect(broker)
    const calls = await failOnce(client, error, run, autoCommit)
    await broker.advanceTime('59m')
    const { members } = await client.admin().describeGroup('g')
    await pause(50)
    assert.equal(calls(), 1)
    await broker.advanceTime('61m')
    await within(10_000, 'the retry', () => calls() === 2)
    const after = await client.admin().describeGroup('g')
    assert.equal(after.members[0]?.memberId, members[0]?.memberId)
  })

test("advanceTime ends a pipeline's wait that is longer than any timer", async () => {
  await using broker = await startBroker()
  await using client = await connect(broker)
  await client.admin().createTopic('out')
  await client.producer().send({ topic, value: 'v' })
  let calls = 0
  const transform = (): null => {
    if (++calls === 1) throw new RetryAfter(2400 * HOUR_MS)
    return null
  }
  const input = { group: 'g', topic, stopAtEnd: true }
  const ended = client.pipeline({ input, output: { topic: 'out' }, transform }).run()
  await within(10_000, 'the first call', () => calls === 1)
  await broker.advanceTime('100d')
  await ended
})

test("advanceTime moves neither another broker's clients nor a rateLimit", async () => {
  await using one = await startBroker()
  await using other = await startBroker()
  await using limited = await connect(one)
  await using client = await connect(other)
  const rateLimit = { calls: 1, intervalMs: HOUR_MS }
  const limitedCalls = await failOnce(limited, new RetryAfter(1), { rateLimit })
  const calls = await failOnce(client, new RetryAfter(HOUR_MS))
  await one.advanceTime('2h')
  await pause(100)
  assert.deepEqual([limitedCalls(), calls()], [1, 1])
  await other.advanceTime('1h')
  await within(10_000, 'the retry', () => calls() === 2)
})

test('advanceTime reaches a client from another copy of the SDK', async () => {
  const bundle = pathToFileURL('build/lib/index.js').href
  const copy = (await import(bundle)) as { EastGuard: typeof EastGuard }
  assert.notEqual(copy.EastGuard, EastGuard)
  await using broker = await startBroker()
  await using client = new copy.EastGuard({ seeds: [`localhost:${broker.port}`] })
  await client.admin().createTopic(topic)
  const calls = await failOnce(client, new RetryAfter(HOUR_MS))
  await broker.advanceTime('1h')
  await within(10_000, 'the retry', () => calls() === 2)
})

test('the moved time survives a restart of the broker and of a worker', async () => {
  const dataDir = tempDir('moved-time')
  {
    await using broker = await startBroker({ dataDir })
    await using client = await connect(broker)
    await broker.advanceTime('1d')
    await failOnce(client, new RetryAfter(HOUR_MS), { nonBlockingRetries: true })
    await client.producer().schedule({ topic, value: 'delayed', delayMs: '1h' })
    await broker.advanceTime('30m')
  }
  await using broker = await startBroker({ dataDir })
  await using client = await connect(broker)
  const handled: string[] = []
  const consumer = client.consumer({ group: 'g', topic })
  void consumer.run({
    nonBlockingRetries: true,
    eachRecord: ({ value }) => handled.push(String(value)),
  })
  await within(10_000, 'the claim', () => consumer.assignment().length > 0)
  await broker.advanceTime('25m')
  await pause(100)
  assert.equal(handled.length, 0)
  await broker.advanceTime('5m')
  await within(10_000, 'both records', () => handled.length === 2)
})

test('advanceTime refuses a bad duration and a stopped broker', async () => {
  const broker = await startBroker()
  for (const duration of [-1, '-5m', 'soon', '1M', Number.NaN, Date.now(), new Date(), undefined])
    await assert.rejects(broker.advanceTime(duration as never), { code: 'INVALID_ARGUMENT' })
  await broker.stop()
  await assert.rejects(broker.advanceTime(1), { code: 'BROKER_STOPPED' })
})

test('only the testing module and its brokers contain the code that moves the time of a broker', () => {
  const outputs = JSON.parse(readFileSync('build/bundles.json', 'utf8')) as Metafile['outputs']
  const movesTime = (entry: string): boolean => {
    const files = new Set([entry])
    for (const file of files) for (const { path } of outputs[file]?.imports ?? []) files.add(path)
    return [...files].some((file) =>
      Object.keys(outputs[file]?.inputs ?? {}).some((path) => path.includes('/test-time/')),
    )
  }
  const entries = Object.keys(outputs).filter((file) => outputs[file]?.entryPoint !== undefined)
  assert.deepEqual(entries.filter(movesTime).sort(), [
    'build/bin/test-broker.js',
    'build/lib/testing.js',
  ])
})
