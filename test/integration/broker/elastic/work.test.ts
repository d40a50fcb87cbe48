// Splits, merges and moves by the work that requests cause, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbers } from '../../../support/groups/records.ts'
import {
  assertHandedOver,
  assertNoChanges,
  NO_RELIEF,
  SATURATING,
  SPLIT,
  untilRelieved,
  withLoad,
} from './work-support.ts'

test('single-record requests that saturate a leader split its range, which merges only after they end [long]', () =>
  withLoad({}, async (load, { sleep, logs }) => {
    await load.create('t', { mergeWindowMs: 5000 })
    load.produce({ topic: 't', rate: SATURATING })
    await untilRelieved(load)
    assert.equal(new Set(await load.leaders('t')).size, 2)
    const { leaderLoadPercent, topic } = logs.find(({ message }) => message === SPLIT)?.fields ?? {}
    assert.ok(topic === 't' && Number(leaderLoadPercent) > 85)
    await assertNoChanges(load, 15_000)
    await load.stop()
    load.produce({ topic: 't', rate: 5 })
    await sleep(25_000)
    assert.equal((await load.active('t')).length, 1)
  }))

test('a range is not split for consumers that get all its partitions in each fetch [long]', () =>
  withLoad({}, async (load, { sleep }) => {
    await load.create('t')
    load.produce({ topic: 't', rate: 10, clients: 1, partitionsOf: () => numbers(10) })
    load.consume('t', 36, 100)
    await sleep(50_000)
    assert.deepEqual([load.changes, load.count(NO_RELIEF)], [0, 1])
  }))

test('a broker that leads all the busy ones of 40 topics hands some over for good [long]', () =>
  withLoad({}, (load) => assertHandedOver(load, 40)))
