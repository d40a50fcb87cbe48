// Shutdown when the disk is too full even for a seal record.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeState } from '../../../src/core/producers/range-state.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import {
  makeTopic,
  openStored,
  plainBatch,
  produce,
  readAll,
  type StoredBroker,
} from '../../support/broker/stored-broker.ts'
import { settle } from '../../support/storage/ports.ts'
import { LISTENER } from '../../support/storage/segments.ts'

const TOKEN = 'ab'

/** Writes fences for unknown segments until the disk is full. */
async function fillLog(
  { store }: StoredBroker,
  topicId: Parameters<typeof readAll>[1],
): Promise<void> {
  for (let segment = 1, fenced = true; fenced; segment++) {
    fenced = false
    const fence = store.create({ topicId, range: 9, segment }, LISTENER).fence()
    fence.then(
      () => {
        fenced = true
      },
      () => {},
    )
    await settle()
  }
}

test('shutdown does not wait for a seal that does not fit in the WAL, and acknowledged records survive', async () => {
  const sim = simDisk()
  const first = await openStored(sim.mount(), 1)
  const topicId = await makeTopic(first, 't', { partitions: 1 })
  await produce(first, topicId, 0, plainBatch(600, 1, 0, 1))
  const state = new RangeState(0, [1], 3_600_000)
  await first.store.stageState({ topicId, range: 0, segment: 2 }, TOKEN, state.encode())
  sim.capacityBytes = sim.usedBytes()
  await fillLog(first, topicId)
  const replicas = [first.broker.options.nodeId]
  const rolled = await first.metadata.propose({
    kind: 'RollSegment',
    topicId,
    range: 0,
    segment: 1,
    attempt: 0,
    endEntry: 1,
    tailFrom: 1,
    nextOffsets: [1],
    placement: { replicas, token: TOKEN, stateDigest: state.digest() },
    timeMs: 0,
  })
  assert.ok(rolled.ok)

  let closed = false
  const closing = first.close().then(() => {
    closed = true
  })
  for (let i = 0; i < 100 && !closed; i++) await settle()
  assert.ok(closed)
  await closing
  assert.ok(
    first.log.lines.some(({ message: line }) =>
      /unacknowledged log records were dropped at shutdown/.test(line),
    ),
  )

  sim.crash({ keepUnsynced: false })
  sim.capacityBytes = Number.POSITIVE_INFINITY
  const again = await openStored(sim.mount(), 2)
  const { batches, error } = await readAll(again, topicId, 0)
  assert.deepEqual([batches.length, error], [1, undefined])
  await again.close()
})
