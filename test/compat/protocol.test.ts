// Runs the bundled SDK of the previous release against the current broker, so requests are encoded and
// responses decoded by the released code. Its decoders reject missing and trailing bytes.

import assert from 'node:assert/strict'
import { on } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { previousSdk, type Sdk } from './checkout.ts'
import { PASSWORD, withSecuredBroker } from './features.ts'
import { tempDir } from './fixtures.ts'
import { FIRST_TIMESTAMP, POLICY, verify, write } from './records.ts'

type MessageName = 'hello' | 'fetch' | 'resumeSearch'

interface Response {
  readonly version?: number
  readonly partitions?: readonly {
    offset?: number
    highWatermark?: number
    batches?: Uint8Array[]
  }[]
}

interface ReleasedClient extends Sdk, Record<MessageName, unknown> {
  requestFrame(message: unknown, version: number, requestId: number, request: object): Uint8Array
  readResponse(message: unknown, frame: Uint8Array): Response
}

test('the previous SDK works with the current broker', async (t) => {
  const old = await previousSdk<ReleasedClient>()
  await using broker = await startBroker()
  await using client = new old.EastGuard({ seeds: [broker.address] })
  const admin = client.admin()
  const { topicId } = await admin.createTopic('t', { policy: { ...POLICY, segmentEntries: 16 } })

  await t.test('released and current clients read each other’s records', async () => {
    await using current = new EastGuard({ seeds: [broker.address] })
    await write(client, 't', 0, 20)
    await write(current, 't', 20, 40)
    await verify(client, 't', 40)
    await verify(current, 't', 40)
  })

  await t.test('offsets are listed', async () => {
    const offsets = []
    for (const at of ['earliest', 'latest', { timestampMs: FIRST_TIMESTAMP + 9 }] as const) {
      offsets.push((await admin.listOffsets('t', at)).map(({ offset }) => offset).join())
    }
    assert.deepEqual(offsets, ['0,0', '20,20', '5,4'])
  })

  await t.test('topics and brokers are administered', async () => {
    assert.equal((await admin.createTopic('u', { policy: POLICY })).created, true)
    assert.equal((await admin.alterTopic('u', { retentionMs: 90_000 })).policy.retentionMs, 90_000)
    assert.equal((await admin.addPartitions('u', 4)).policy.partitions, 4)
    assert.deepEqual((await admin.describeTopics()).map(({ name }) => name).sort(), ['t', 'u'])
    await admin.deleteTopic('u')
    assert.deepEqual(await admin.listTopics(), ['t'])
    const [member] = (await admin.describeCluster()).brokers
    assert.equal(member?.clientPort, broker.port)
    await admin.setBrokerRole(member.nodeId, 'member')
  })

  await t.test('a running producer and consumer carry on across a split and a merge', async () => {
    await using current = new EastGuard({ seeds: [broker.address] })
    const topic = 'resized'
    await admin.createTopic(topic, { policy: POLICY })
    await using producer = client.producer()
    await using consumer = client.consumer({ topic, from: 'earliest' })
    const records = consumer[Symbol.asyncIterator]()
    const steps = [
      () => Promise.resolve(),
      () => current.admin().splitRange(topic, 0),
      () => current.admin().mergeRanges(topic, 1, 2),
    ]
    for (const [offset, step] of steps.entries()) {
      await step()
      for (const partition of [0, 1]) {
        assert.equal((await producer.send({ topic, partition, value: 'v' })).offset, offset)
        const next = await records.next()
        assert.ok(next.done !== true)
        assert.deepEqual([next.value.partition, next.value.offset], [partition, offset])
      }
    }
  })

  await t.test('errors keep their codes', async () => {
    await assert.rejects(admin.createTopic('t'), { code: 'TOPIC_EXISTS' })
    await assert.rejects(admin.describeTopic('none'), { code: 'UNKNOWN_TOPIC' })
    await assert.rejects(admin.describeForcedEnd('t', 0), { code: 'END_NOT_FORCED' })
    await using consumer = client.consumer({ topic: 't', partitions: [0], from: { offset: 999 } })
    await assert.rejects(consumer[Symbol.asyncIterator]().next(), { code: 'OFFSET_OUT_OF_RANGE' })
  })

  await t.test('FETCH and RESUME_SEARCH work with the released codecs', async () => {
    const socket = connect(broker.port, broker.host).unref()
    const call = async (name: MessageName, request: object): Promise<Response> => {
      socket.write(old.requestFrame(old[name], 1, 1, request))
      let bytes = Buffer.alloc(0)
      for await (const chunks of on(socket, 'data', { close: ['close'] })) {
        bytes = Buffer.concat([bytes, ...(chunks as Buffer[])])
        if (bytes.length >= 4 && bytes.length >= 4 + bytes.readUInt32BE()) break
      }
      return old.readResponse(old[name], bytes.subarray(4))
    }
    const hello = { versionMin: 1, versionMax: 1, clientName: 'compat', clusterId: '' }
    assert.equal((await call('hello', hello)).version, 1)
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 4096 }]
    const fetched = await call('fetch', { maxWaitMs: 0, minBytes: 1, maxBytes: 4096, partitions })
    assert.equal(fetched.partitions?.[0]?.highWatermark, 20)
    assert.ok(Buffer.concat(fetched.partitions[0].batches ?? []).includes('t record 0'))
    const search = { topicId, partition: 0, at: FIRST_TIMESTAMP + 30, fromSegment: 1 }
    const found = await call('resumeSearch', { partitions: [search] })
    assert.equal(found.partitions?.[0]?.offset, 15)
    socket.destroy()
  })
})

test('the previous SDK lists a user that has a grant on a transactional id', async () => {
  const old = await previousSdk()
  await withSecuredBroker('.', tempDir(), 'SIGTERM', async ({ seeds, client }) => {
    const known = { operation: 'produce', resource: 'topic', name: 't', prefix: false } as const
    await client.access().createUser('app')
    const grants = [known, { ...known, resource: 'transactional-id' }] as const
    await client.access().grant('app', grants)
    await using released = new old.EastGuard({
      seeds,
      credentials: { user: 'admin', password: PASSWORD },
    })
    assert.deepEqual((await released.access().listUsers()).at(-1)?.grants, grants)
  })
})
