// Runs simulations in this process. An uncaught error in a broker or client counts as a violation,
// because it would end a real process. So does a failed assertion that is caught.

import { observeAssertions } from '../../src/base/assert.ts'
import type { Loop } from '../../src/sim/simulation.ts'
import { repeat } from '../support/virtual-time.ts'

export async function watched<T>(body: (loop: Loop) => Promise<T>): Promise<T> {
  const uncaught: Error[] = []
  const note = (error: unknown): void => {
    uncaught.push(error instanceof Error ? error : new Error(String(error)))
  }
  process.on('uncaughtException', note)
  process.on('unhandledRejection', note)
  const stopObserving = observeAssertions(note)
  try {
    return await body({ repeat, uncaught: () => uncaught.shift() })
  } finally {
    stopObserving()
    process.off('uncaughtException', note)
    process.off('unhandledRejection', note)
  }
}
