import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fetch } from '../../../../src/broker/read/fetch.ts'
import type { PartitionReader } from '../../../../src/broker/read/partition-reader.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { clientMemory } from '../../../support/broker/memory.ts'
import { Model } from '../../storage/segment/harness.ts'

test('of fetches that run together, each is charged for its cached records before the next reads', async () => {
  const entry = new Model().make(0, 100_000)
  const charges = [0, 1, 2].map(() => clientMemory().charge('responses'))
  const chargedAtRead: number[] = []
  const cursor = {
    offset: 0,
    logStart: 0,
    highWatermark: () => 1,
    next() {
      chargedAtRead.push(charges.filter(({ bytes }) => bytes > 100_000).length)
      return [entry]
    },
    unwatch: () => {},
  } as unknown as PartitionReader
  const limits = { minBytes: 1, maxBytes: 1 << 20, maxWaitMs: 0 }
  const parts = [{ cursor, maxBytes: limits.maxBytes }]
  await Promise.all(
    charges.map(
      (memory) =>
        new Promise((done) =>
          new Fetch(new SimClock(), parts, { ...limits, memory }, done).start(),
        ),
    ),
  )
  assert.deepEqual(chargedAtRead, [0, 1, 2])
})
