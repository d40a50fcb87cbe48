// Acks=1 is answered before the commit only in a segment that the shard log has marked.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACKS_LEADER, append, requestContext } from '../../../../src/broker/api.ts'
import { MARKS_IN_FLIGHT_MAX } from '../../../../src/broker/range/leader-ack-marks.ts'
import { openOf } from '../../../../src/core/metadata/lookup.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { holdWal, replaceMethod } from '../../../support/broker/faults.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { atLevel } from '../../../support/setups.ts'
import { timed } from '../../../support/simulate.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  idsOf,
  keyOf,
  pauseRolls,
  produce,
  produceMany,
  reportedEnds,
  segmentsIn,
  untilSegments,
  withReplicas,
} from '../replication/support.ts'

const SYNC_MS = 100

function marks(cluster: Cluster): boolean[] {
  return segmentsIn(cluster).map(({ leaderAcks }) => leaderAcks === true)
}

/** Whether a write at acks=1 is answered while a follower has not synced it. */
async function isAnsweredEarly(cluster: Cluster): Promise<boolean> {
  const release = holdWal(cluster.machine(C))
  const synced = cluster.sleep(SYNC_MS).then(release)
  const tookMs = await timed(cluster, async () =>
    assert.equal((await produce(cluster, A, 'v', ACKS_LEADER)).code, undefined),
  )
  await synced
  return tookMs < SYNC_MS
}

test('the first write at acks=1 marks its segment, and a successor starts unmarked', () =>
  withReplicas({}, async (cluster) => {
    await produceMany(cluster, 1)
    assert.deepEqual(marks(cluster), [false])
    assert.ok(await isAnsweredEarly(cluster))
    assert.ok(await isAnsweredEarly(cluster))
    assert.deepEqual([marks(cluster), segmentsIn(cluster)[0]?.attempt], [[true], 1])
    brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 1, 'policy')
    await untilSegments(cluster, 2)
    assert.deepEqual(marks(cluster), [false, false])
  }))

test('below feature level 6, acks=1 is answered at the commit', () =>
  withReplicas(
    {},
    async (cluster) => {
      assert.ok(!(await isAnsweredEarly(cluster)))
      assert.deepEqual(marks(cluster), [false])
    },
    atLevel(5),
  ))

test('a leader that is frozen when the mark commits offers its end again', () =>
  withReplicas({}, async (cluster) => {
    await produceMany(cluster, 1)
    const ends = reportedEnds(cluster)
    const resume = pauseRolls(cluster)
    brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 0, 'rebalance')
    await cluster.until('A has offered its end', () => ends.length > 0)
    const queued = produce(cluster, A, 'queued')
    await commit(cluster, { kind: 'MarkLeaderAcks', ...keyOf(cluster), attempt: 0 })
    await cluster.sleep(10)
    assert.deepEqual(ends.at(-1), { ...ends[0], attempt: 1 })
    resume()
    await untilSegments(cluster, 2)
    assert.deepEqual([segmentsIn(cluster)[0]?.endEntry, (await queued).offset], [1, 1])
  }))

test('a broker proposes one mark for each range, and only a few at a time', () =>
  withReplicas({}, async (cluster) => {
    const ranges = 4 * MARKS_IN_FLIGHT_MAX
    const replicas = idsOf(cluster, [A, B, C])
    const { api, parts } = brokerAt(cluster, A)
    await api.topics.create(requestContext(), {
      name: 'many',
      policy: { partitions: ranges, ranges, replicationFactor: 3 },
      replicas: Array.from({ length: ranges }, () => replicas),
      creationToken: '',
      ifNotExists: false,
    })
    const topicNow = async () => (await parts.metadata.load({ name: 'many' })) ?? assert.fail()
    const { topicId } = await topicNow()
    const propose = parts.metadata.propose.bind(parts.metadata)
    const seen = { all: 0, inFlight: 0, inFlightMax: 0 }
    replaceMethod(parts.metadata, 'propose', (command, term) => {
      seen.all++
      seen.inFlightMax = Math.max(seen.inFlightMax, ++seen.inFlight)
      return propose(command, term).finally(() => seen.inFlight--)
    })
    const batches = Array.from({ length: 3 * ranges }, (_, i) => ({
      topicId,
      partition: i % ranges,
      batch: batchOf(['v']),
    }))
    await append(api.records, requestContext(), { acks: ACKS_LEADER, timeoutMs: 5000, batches })
    await cluster.until('every range is marked', async () =>
      (await topicNow()).active.every((range) => openOf(range)?.leaderAcks),
    )
    assert.deepEqual([seen.all, seen.inFlightMax], [ranges, MARKS_IN_FLIGHT_MAX])
  }))
