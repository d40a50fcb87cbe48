// The current SDK and eg-cli against brokers of an earlier release, alone and beside upgraded ones.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import type { Client } from '../../src/client/api.ts'
import { EastGuard } from '../../src/index.ts'
import { OFFSETS_TOPIC } from '../../src/model/topic/system-topics.ts'
import { Rig } from '../support/cli/rig.ts'
import { openTransaction } from '../support/client/open-transactions.ts'
import { ADMIN, Deployment, SERVICE } from '../support/deployment.ts'
import { numbers, readText } from '../support/groups/records.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { pause, within } from '../support/time.ts'
import { buildCommit, load, ROLLING_RELEASES, type Sdk } from './checkout.ts'

const FLAGS = [SMALL_WAL, '--metadata-shards=8', '--auto-balance=false']
/** Only upgraded brokers get it. */
const SHORT_EXPIRY = '--offsets-retention-ms=1m'
const SPREAD = { partitions: 3, ranges: 3, replicationFactor: 1, rangeMode: 'fixed' } as const

let names = 0

async function newTopic(client: Client, policy: object): Promise<string> {
  const topic = `t${names++}`
  await client.admin().createTopic(topic, { policy })
  return topic
}

async function writeEach(client: Client, topic: string, records: number): Promise<void> {
  await using producer = client.producer()
  await producer.sendBatch(
    numbers(3 * records).map((i) => ({ topic, partition: i % 3, value: 'v' })),
  )
}

/** The name of the leader of each range. */
async function leadersOf(client: Client, topic: string): Promise<(string | undefined)[]> {
  const { brokers } = await client.admin().describeCluster()
  const { ranges } = await client.admin().describeTopic(topic)
  return ranges
    .map(({ segments }) => segments.at(-1)?.replicas[0])
    .map((leader) => brokers.find(({ nodeId }) => nodeId === leader)?.displayName)
}

/** A new topic of which each broker leads one partition. The first ones after a restart only even out the load. */
function spreadTopic(client: Client): Promise<string> {
  return within(30_000, 'every broker gets a range', async () => {
    const topic = await newTopic(client, SPREAD)
    return new Set(await leadersOf(client, topic)).size === 3 && topic
  })
}

async function countUntilIdle(
  client: Client,
  options: { topic: string; group?: string },
): Promise<number> {
  let count = 0
  for await (const _ of client.consumer({ idleTimeoutMs: 3000, ...options })) count++
  return count
}

async function resumeProduce(client: Client, seeds: readonly string[]): Promise<void> {
  const rig = new Rig()
  rig.connect = () => new EastGuard({ ...SERVICE, seeds })
  const good = (value: string): object => ({ key: value, value })
  for (const bad of [{ key: 'c', value: 'c'.repeat(1_100_000) }, { value: 'c' }]) {
    const topic = await newTopic(client, { partitions: 3, cleanupPolicy: 'compact' })
    const produce = (third: object, ...flags: string[]) => {
      const lines = [good('a'), good('b'), third, good('d')].map((each) => JSON.stringify(each))
      const input = Readable.from([Buffer.from(lines.join('\n'))])
      return rig.run(['produce', topic, '--jsonl', ...flags], input)
    }
    const stored = async () =>
      (await readText(client, topic)).map(({ value }) => String(value)).sort()
    assert.match((await produce(bad)).err, /line 3: .*--start-at 3/s)
    assert.deepEqual(await stored(), ['a', 'b'])
    assert.equal((await produce(good('c'), '--start-at', '3')).code, 0)
    assert.deepEqual(await stored(), ['a', 'b', 'c', 'd'])
  }
}

/** Only an upgraded leader reports the records behind an open transaction. */
async function readUntilIdle(
  client: Client,
  writer: Client,
  level: number,
  upgraded: number,
): Promise<void> {
  const topic = await spreadTopic(client)
  await writeEach(client, topic, 2)
  const readBoth = () =>
    Promise.all(
      [{}, { group: `g${names++}` }].map((how) => countUntilIdle(client, { topic, ...how })),
    )
  assert.deepEqual(await readBoth(), [6, 6])
  if (level < 2) return
  const records = numbers(3).map((partition) => ({ topic, partition, value: 'open' }))
  const open = await openTransaction(writer, records, topic)
  await writeEach(client, topic, 1)
  const read = readBoth()
  await Promise.race([read, pause(10_000)])
  await open.commit()
  assert.deepEqual(await read, upgraded > 0 ? [12, 12] : [6, 6])
}

/** A pipeline that has caught up, and whose output has then grown from two partitions to five. */
async function grownPipeline(client: Client, sdk: Client) {
  const input = await spreadTopic(client)
  const output = await newTopic(client, { partitions: 2 })
  const group = `g${names++}`
  const run = (by: Client): Promise<void> =>
    by
      .pipeline({
        input: { group, topic: input, stopAtEnd: true },
        output: { topic: output },
        transform: ({ partition, offset }) => ({ key: `${partition}:${offset}`, value: 'v' }),
      })
      .run()
  const assertOutput = async (records: number, partitions: number): Promise<void> => {
    const stored = await readText(client, output)
    assert.equal(stored.length, records)
    assert.equal(new Set(stored.map(({ key }) => String(key))).size, records)
    assert.equal(new Set(stored.map(({ partition }) => partition)).size, partitions)
  }
  await writeEach(client, input, 20)
  await run(sdk)
  await client.admin().addPartitions(output, 5)
  return { input, group, run, assertOutput }
}

// These features came with release 0.3.0.
for (const { version, commit, level } of ROLLING_RELEASES.filter((each) => each.level < 3)) {
  test(`clients work while brokers of ${version} remain`, async (t) => {
    const release = buildCommit(commit)
    const previous = join(release, 'build/bin/eastguard.js')
    const old = await load<Sdk>(release, 'build/src/index.js')
    const flags = [...FLAGS]
    const deployment = new Deployment({
      topics: ['t*'],
      groups: ['g*'],
      transactionalIds: level >= 2 ? ['t*'] : [],
    })
    const cluster = await LocalCluster.form({ deployment, brokers: 3, flags, program: previous })
    const [a, b, c] = cluster.brokers as [LocalBroker, LocalBroker, LocalBroker]
    const client = new EastGuard({ ...ADMIN, seeds: cluster.seeds })
    const oldClient = new old.EastGuard({ ...SERVICE, seeds: cluster.seeds })
    const viaA = new EastGuard({ ...ADMIN, seeds: [a.address] })
    t.after(async () => {
      await Promise.allSettled([client.close(), oldClient.close(), viaA.close()])
      await cluster.close()
    })
    const start = async (broker: LocalBroker, program: string | undefined): Promise<void> => {
      broker.program = program
      if (program === undefined) flags.push(SHORT_EXPIRY)
      await cluster.start(broker)
      flags.length = FLAGS.length
    }
    const restart = async (broker: LocalBroker, program: string | undefined): Promise<void> => {
      assert.equal(await broker.end('SIGTERM'), 0)
      await start(broker, program)
      await broker.ready()
      await cluster.until('the cluster settles', 120_000)
    }

    for (const [upgraded, next] of [a, b].entries()) {
      await t.test(`produce stops and resumes at a line, with ${upgraded} upgraded`, () =>
        resumeProduce(client, cluster.seeds),
      )
      await t.test(`an idle time-out ends a read, with ${upgraded} upgraded`, () =>
        readUntilIdle(client, oldClient, level, upgraded),
      )
      await t.test(
        `a reset to current needs a pipeline that has caught up, with ${upgraded} upgraded`,
        async () => {
          const { input, group, run, assertOutput } = await grownPipeline(client, client)
          await writeEach(client, input, 1)
          await assert.rejects(client.admin().resetOffsets(group, 'current'), { code: 'NOT_READY' })
          await run(client)
          await assertOutput(63, 2)
          await client.admin().resetOffsets(group, 'current')
          await writeEach(client, input, 20)
          await run(client)
          await assertOutput(123, 5)
        },
      )
      if (upgraded === 1) {
        await t.test('an upgraded broker reports a lost majority, and recovers', async () => {
          const topics = numbers(16).map(() => `t${names++}`)
          const create = (topic: string, timeoutMs: number) =>
            viaA.admin().createTopic(topic, { policy: { partitions: 1 }, timeoutMs })
          for (const broker of [b, c]) await broker.end('SIGKILL')
          await pause(7000)
          await Promise.all(
            topics.map((topic) =>
              assert.rejects(create(topic, 5000), { code: 'METADATA_UNAVAILABLE' }),
            ),
          )
          const waiting = Promise.all(topics.map((topic) => create(topic, 120_000)))
          for (const broker of [b, c]) await start(broker, previous)
          assert.ok((await waiting).every(({ created }) => created))
          await cluster.until('the cluster settles', 120_000)
        })
      }
      await restart(next, undefined)
    }

    // The restart moves the group coordinators to the upgraded brokers.
    await restart(c, previous)
    assert.ok(!(await leadersOf(client, OFFSETS_TOPIC)).includes(c.name))

    for (const [name, sdk] of Object.entries({ released: oldClient, current: client })) {
      await t.test(
        `resets are checked, and erase the count of a pipeline of the ${name} SDK`,
        async () => {
          const { input, group, run, assertOutput } = await grownPipeline(client, sdk)
          await assert.rejects(
            sdk.admin().resetOffsets(group, 'earliest'),
            /would drop this replay/,
          )
          await run(sdk)
          await assertOutput(60, 2)
          await sdk.admin().resetOffsets(group, 'latest')
          await writeEach(client, input, 20)
          await run(sdk)
          await assertOutput(120, 5)
        },
      )
    }

    await t.test("a pipeline's group outlasts another, and a rollback", async () => {
      const kept = await grownPipeline(client, oldClient)
      const erased = await grownPipeline(client, client)
      await client.admin().resetOffsets(erased.group, 'latest')
      const topic = await spreadTopic(client)
      await client.admin().resetOffsets('plain', 'earliest', { topic })
      await writeEach(client, topic, 1)
      await client.admin().deleteRecords(topic, 'latest')
      const isStored = async () =>
        (await client.admin().listGroups()).some(({ group }) => group === 'plain')
      assert.ok(await isStored())
      await within(180_000, 'the other group expires', async () => !(await isStored()))
      for (const broker of [a, b]) await restart(broker, previous)
      await kept.run(oldClient)
      await kept.assertOutput(60, 2)
      await writeEach(client, erased.input, 20)
      await erased.run(oldClient)
      await erased.assertOutput(120, 5)
    })
  })
}
