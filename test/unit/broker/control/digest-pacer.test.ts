import assert from 'node:assert/strict'
import { test } from 'node:test'
import { digestPacer } from '../../../../src/broker/control/digest-pacer.ts'

/** The pauses of a digest whose steps take the given times. */
async function pauses(stepsMs: readonly number[], isUrgent: boolean): Promise<number[]> {
  let nowMs = 0
  const slept: number[] = []
  const clock = {
    monotonic: () => nowMs,
    wall: () => nowMs,
    nextTurn: (run: () => void) => run(),
    after(ms: number, run: () => void) {
      slept.push(ms)
      nowMs += ms
      queueMicrotask(run)
      return { cancel: () => {} }
    },
  }
  const turn = digestPacer(clock, () => isUrgent)
  for (const ms of stepsMs) {
    nowMs += ms
    await turn()
  }
  return slept
}

test('a digest pauses for three times as long as it has worked, up to a limit', async () => {
  assert.deepEqual(await pauses([1, 1, 5, 1000, 1], false), [6, 15, 50])
})

test('a digest does not pause while others are queued', async () => {
  assert.deepEqual(await pauses([1, 1, 5], true), [])
})
