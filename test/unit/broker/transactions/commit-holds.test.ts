import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { sleep } from '../../../../src/base/timing.ts'
import { CommitHolds } from '../../../../src/broker/transactions/commit-holds.ts'
import { COMMIT_HOLD_MS } from '../../../../src/broker/transactions/timings.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { driven } from '../../../support/virtual-time.ts'

function withHolds(
  run: (
    holds: CommitHolds,
    clock: SimClock,
    log: { segment: number; markers: Promise<unknown>[] },
  ) => Promise<void>,
) {
  const clock = new SimClock()
  const log = { segment: 1, markers: [] as Promise<unknown>[] }
  const scope = new Scope(clock)
  const holds = new CommitHolds(scope, {
    openSegment: async () => log.segment,
    unfinishedCommits: async () => log.markers.splice(0),
  })
  return driven(clock, () => run(holds, clock, log).finally(() => void scope.stop()))
}

test('a commit waits for the release of its own partition only', () =>
  withHolds(async (holds, clock) => {
    await holds.hold('backup', 0)
    const [held, other] = [0, 1].map((partition) =>
      holds.commit(partition, async () => clock.monotonic()),
    )
    await sleep(clock, 100)
    assert.equal(await holds.release('backup', 0), true)
    assert.equal(((await held) as number) - ((await other) as number), 100)
  }))

test('a hold waits for running commits and for the markers of decided ones', () =>
  withHolds(async (holds, clock, log) => {
    const startMs = clock.monotonic()
    const commit = holds.commit(0, async () => {
      await sleep(clock, 100)
      holds.onMarkers(0)
      log.markers.push(sleep(clock, 200))
    })
    await holds.hold('backup', 0)
    assert.equal(clock.monotonic() - startMs, 300)
    assert.equal(await holds.release('backup', 0), true)
    await commit
  }))

test('a hold fails if those markers take too long', () =>
  withHolds(async (holds, clock, log) => {
    log.markers.push(sleep(clock, COMMIT_HOLD_MS + 1))
    await assert.rejects(holds.hold('backup', 0), { code: 'NOT_READY' })
    assert.equal(await holds.release('backup', 0), false)
  }))

test('a hold that is never released expires, and is good until a commit passes', () =>
  withHolds(async (holds, clock) => {
    const startMs = clock.monotonic()
    for (const partition of [0, 1]) await holds.hold('backup', partition)
    await holds.commit(0, async () => holds.onMarkers(0))
    assert.equal(clock.monotonic() - startMs, COMMIT_HOLD_MS)
    assert.deepEqual(
      [await holds.release('backup', 0), await holds.release('backup', 1)],
      [false, true],
    )
  }))

test('a hold is void if another broker may have led the partition, or if it is unknown', () =>
  withHolds(async (holds, _clock, log) => {
    await holds.hold('backup', 0)
    log.segment += 2
    assert.deepEqual(
      [await holds.release('backup', 0), await holds.release('other', 0)],
      [false, false],
    )
  }))
