// Lets one port test suite run in real or virtual time. In virtual time, the simulated event loop
// is stepped until the test body finishes.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import type { SimClock } from '../../src/sim/ports/clock.ts'

/** Lets every promise that can settle do so. */
export async function settle(): Promise<void> {
  await turn()
}

const EVENTUALLY_MS = 30_000

/** Checks on every turn of the event loop, for tests in which time stands still. */
export async function eventually(holds: () => boolean): Promise<void> {
  const deadline = performance.now() + EVENTUALLY_MS
  while (!holds()) {
    if (performance.now() > deadline) throw new Error(`never true: ${String(holds)}`)
    await settle()
  }
}

/** Unhandled rejections are detected only on a later event loop turn. */
const TICKS_PER_TURN = 100

/**
 * Node runs a tick when no promise can go on any more, many times in one turn of its loop. Turns cost several times as much, so
 * only some of the waiting is done by them.
 */
export function settling(): () => Promise<void> {
  let ticks = 0
  return () => {
    ticks = (ticks + 1) % TICKS_PER_TURN
    return ticks === 0 ? settle() : new Promise((resolve) => process.nextTick(resolve))
  }
}

const STEPS_PER_TURN = 1000

/** What Node itself calls between two timers: all ticks and promises go on as far as they can. It has no public name (DEP0134). */
const settleNow = Reflect.get(process, '_tickCallback') as () => void

/** As a loop that awaits `settle` before each `step`, until that says false; but a step costs no promise and no turn. */
export function repeat(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    // From the event loop itself: within a promise's callback no other one can be run.
    const run = (): void => {
      try {
        for (let steps = 0; steps < STEPS_PER_TURN; steps++) {
          if (!step()) return resolve()
          settleNow()
        }
        setImmediate(run)
      } catch (error) {
        reject(error as Error)
      }
    }
    setImmediate(run)
  })
}

export async function driven<T>(clock: SimClock, body: () => Promise<T>): Promise<T> {
  let done = false
  const end = (): void => {
    done = true
  }
  const result = body()
  result.then(end, end)
  await repeat(() => {
    if (done) return false
    clock.step()
    return true
  })
  return result
}

export async function inTempDir<T>(body: (dir: string) => Promise<T>): Promise<T> {
  const dir = await mkdtemp(join(tmpdir(), 'eastguard-test-'))
  try {
    return await body(dir)
  } finally {
    await rm(dir, { recursive: true, force: true })
  }
}
