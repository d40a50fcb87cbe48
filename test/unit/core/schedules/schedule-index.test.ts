// Compares the index with a plain model, and with the index of its own compacted log.

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { fireBound } from '../../../../src/core/schedules/dispatch.ts'
import { ScheduleIndex } from '../../../../src/core/schedules/schedule-index.ts'
import { seedCount } from '../../../support/seed-count.ts'

type Event = Parameters<ScheduleIndex['apply']>[1]
interface Logged {
  readonly offset: number
  readonly timestamp: number
  readonly bytes: number
  readonly event: Event
}

const DISPATCH = { partitions: 1, dispatcher: 1 }
const newIndex = (): ScheduleIndex => new ScheduleIndex((id) => hash('sha256', id, 'binary'))

function replay(log: readonly Logged[], cursor: number): ScheduleIndex {
  const index = newIndex()
  index.onDelivered(cursor)
  for (const record of log) index.apply(record, record.event)
  return index
}

function stateOf(index: ScheduleIndex): object {
  return {
    waiting: [...index.waiting()],
    series: Array.from(index.series.values(), (each) => [
      each.series,
      each.afterMs,
      index.recordOf(each),
    ]).sort(([a], [b]) => Number(a) - Number(b)),
    undelivered: [...index.firingsFrom(0)],
  }
}

/** Few ids and times, so that records collide. Some commands come from a dispatcher that lags. */
function randomEvent(below: (n: number) => number, log: readonly Logged[], nowMs: number): Event {
  const id = `id${below(6)}`
  const earlier = log.at(-1 - below(20))
  switch (below(9)) {
    case 0:
    case 1:
      return { kind: 'once', id, partition: undefined, dueMs: nowMs + below(12) - 2 }
    case 2:
      return { kind: 'once', id: undefined, partition: undefined, dueMs: nowMs + below(40) }
    case 3:
      return { kind: 'cron', id, partition: undefined, cron: `c${below(8) >> 2}`, timeZone: 'UTC' }
    case 4:
      return { kind: 'cancel', id: below(3) === 0 ? `@${earlier?.offset ?? 0}` : id }
    case 5:
      return {
        kind: 'fire',
        dueMs: nowMs - below(3),
        lastOffset: earlier?.offset ?? 0,
        ...DISPATCH,
      }
    default: {
      const series = log.filter(({ event }) => event.kind === 'cron').at(-1 - below(4))?.offset ?? 0
      return { kind: 'tick', series, tickMs: nowMs - below(4), ...DISPATCH }
    }
  }
}

test('the index of a compacted log has the same waiting records, series and undelivered firings', () => {
  for (let seed = 1; seed <= seedCount(3000, 60); seed++) {
    const random = prng(seed)
    const below = (n: number): number => Math.floor(random.float() * n)
    const index = newIndex()
    let log: Logged[] = []
    let [cursor, cleanOffset] = [0, 0]
    for (let offset = 0; offset < 300; offset++) {
      const timestamp = 100 + (offset >> 1)
      const record = { offset, timestamp, bytes: 10, event: randomEvent(below, log, timestamp) }
      log.push(record)
      index.apply(record, record.event)
      const [first] = index.firingsFrom(0)
      if (first !== undefined && below(3) > 0) index.onDelivered((cursor = first.offset + 1))
      if (below(4) === 0) index.forget(offset - below(30), 5 + below(40), 1 + below(5))
      if (below(10) > 0) continue
      const end = (cleanOffset += below(index.horizon - cleanOffset + 1))
      const held = new Set(runStepsSync(index.heldBelow(end)))
      log = log.filter((each) => each.offset >= end || held.has(each.offset))
      assert.deepEqual(
        stateOf(replay(log, cursor)),
        stateOf(index),
        `seed ${seed}, offset ${offset}`,
      )
    }
  }
})

test('records fire by due time and offset, and a cancellation says what has become of its id', () => {
  const random = prng(7)
  const below = (n: number): number => Math.floor(random.float() * n)
  const index = newIndex()
  const waiting = new Map<string, { offset: number; dueMs: number }>()
  const ended = new Map<string, string>()
  let offset = 0
  const apply = (event: Event): void =>
    index.apply({ offset: offset++, timestamp: 0, bytes: 10 }, event)
  for (let nowMs = 0; nowMs < 40; nowMs++) {
    for (let left = nowMs < 10 ? 1500 : 100; left > 0; left--) {
      const id = `id${below(8000)}`
      if (below(5) > 0) {
        const dueMs = nowMs + below(25)
        waiting.set(id, { offset, dueMs })
        apply({ kind: 'once', id, partition: undefined, dueMs })
        continue
      }
      if (waiting.delete(id)) ended.set(id, 'cancelled')
      apply({ kind: 'cancel', id })
      assert.equal(index.outcomeAt(offset - 1), ended.get(id) ?? 'unknown')
    }
    const from = offset
    for (let isPartial = true; isPartial; ) {
      const bound = fireBound(index, nowMs)
      apply({ kind: 'fire', ...bound, ...DISPATCH })
      isPartial = bound.isPartial
    }
    const due = [...waiting].filter(([, { dueMs }]) => dueMs <= nowMs)
    due.sort(([, a], [, b]) => a.dueMs - b.dueMs || a.offset - b.offset)
    assert.deepEqual(
      [...index.firingsFrom(from)].flatMap(({ offsets }) => offsets),
      due.map(([, record]) => record.offset),
    )
    for (const [id] of due) if (waiting.delete(id)) ended.set(id, 'too-late')
    assert.equal(index.waitingCount, waiting.size)
  }
  apply({ kind: 'fire', dueMs: 1000, lastOffset: offset, ...DISPATCH })
  index.onDelivered(offset)
  while (index.forget(offset, Infinity, 100));
  assert.deepEqual([index.memoryBytes, index.heldBytes, index.horizon], [0, 0, offset])
})

test('a record that ends during the scan for a compaction is kept', () => {
  const index = newIndex()
  const count = 70_000
  let offset = 0
  const apply = (event: Event): void =>
    index.apply({ offset: offset++, timestamp: 0, bytes: 10 }, event)
  while (offset < count) apply({ kind: 'once', id: undefined, partition: undefined, dueMs: offset })
  index.forget(count, Infinity, 1)
  const scan = index.heldBelow(count)
  assert.equal(scan.next().done, false)
  apply({ kind: 'cancel', id: `@${count - 1}` })
  index.forget(offset, 0, 10)
  assert.equal(runStepsSync(scan).length, count)
})
