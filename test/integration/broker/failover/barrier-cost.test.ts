// Which requests of a healthy leader ask the metadata shard's leader, and how often.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { requestContext } from '../../../../src/broker/api.ts'
import type { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import type { RaftGroups } from '../../../../src/broker/metadata/shards/raft-groups.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { replaceMethod } from '../../../support/broker/faults.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { A, B, brokerAt, C, keyOf, produce, read, withReplicas } from '../replication/support.ts'

const context = requestContext()

function groupsOf(cluster: Cluster): RaftGroups {
  return (brokerAt(cluster, B).parts.metadata as ShardedLog).shards['groups']
}

/** The ReadIndex requests that the only voter gets while `work` runs. */
async function barriersOf(cluster: Cluster, work: () => Promise<unknown>): Promise<number> {
  const groups = groupsOf(cluster)
  const serve = groups.read.bind(groups)
  let count = 0
  const restore = replaceMethod(groups, 'read', (...request) => {
    count++
    serve(...request)
  })
  await work().finally(restore)
  return count
}

test('a write and a read take no barrier, and the partitions of a request share one', () =>
  withReplicas({ partitions: 8 }, async (cluster) => {
    const { topicId } = keyOf(cluster)
    const { records } = brokerAt(cluster, A).api
    const all = Array.from({ length: 8 }, (_, partition) => ({ topicId, partition }))
    const queries = all.map((each) => ({ at: 'latest' as const, ...each }))
    const readBeyondEnds = async (): Promise<void> => {
      for (const reader of all.map((each) => records.openReader(context, { offset: 9, ...each }))) {
        assert.ok(!(reader instanceof EastGuardError))
        await assert.rejects(async () => reader.next(1), { code: 'OFFSET_OUT_OF_RANGE' })
      }
    }
    assert.equal(await barriersOf(cluster, () => produce(cluster, A, 'v')), 0)
    assert.equal(await barriersOf(cluster, () => read(cluster, A)), 0)
    assert.equal(await barriersOf(cluster, () => records.findOffsets(context, queries)), 1)
    assert.equal(await barriersOf(cluster, readBeyondEnds), 1)
  }))

test('a refusal that waits for its barrier does not hold up other writes', () =>
  withReplicas({}, async (cluster) => {
    const send = (baseSequence: number): ReturnType<typeof produce> =>
      produce(cluster, A, batchOf(['v'], { producerId: 7, producerEpoch: 0, baseSequence }))
    await send(0)
    const restore = replaceMethod(groupsOf(cluster), 'read', () => {})
    const held = Promise.all([send(2), send(5)])
    assert.equal((await send(1)).offset, 1)
    restore()
    // The first has become correct meanwhile, so its producer must send it again.
    assert.deepEqual(
      (await held).map(({ code }) => code),
      ['NOT_LEADER', 'OUT_OF_ORDER_SEQUENCE'],
    )
  }))

test('a request to a coordinator takes a barrier only if it appends nothing', () =>
  withReplicas({}, async (cluster) => {
    const at = { topicId: keyOf(cluster).topicId, partition: 0 }
    const { transactions, offsets } = brokerAt(cluster, C).api
    const init = { transactionalId: 'g', timeoutMs: 60_000, resume: undefined }
    const producer = { transactionalId: 'g', ...(await transactions.init(context, init)) }
    const { nodeId } = await offsets.findCoordinator(context, 'g')
    await cluster.sleep(5000)
    const { kafkaGroups } = brokerAt(cluster, cluster.indexOf(nodeId)).api
    const outsider = { group: 'g', memberId: '', groupInstanceId: null, generationId: -1 }
    const commit = { offsets: [{ offset: 0, metadata: '', ...at }], ...outsider }
    const end = { commit: true, raisesEpoch: false, awaitsMarkers: true, ...producer }
    const counts = []
    for (const request of [
      () => kafkaGroups.commit(context, commit),
      () => transactions.addPartitions(context, producer, [at]),
      () => transactions.end(context, end),
      () => offsets.fetch(context, 'g'),
      () => transactions.describe(context, 'g'),
    ])
      counts.push(await barriersOf(cluster, request))
    assert.deepEqual(counts, [0, 0, 0, 1, 1])
  }))
