// Runs simulations in this process. An uncaught error in a broker or client counts as a violation,
// because it would end a real process.

import { setFlagsFromString } from 'node:v8'
import type { Loop } from '../../src/sim/simulation.ts'
import { SHORT } from '../support/long-tests.ts'
import { repeat } from '../support/virtual-time.ts'

// A sample is too short for inlining to repay its compile time, which is a third of the run.
if (SHORT) setFlagsFromString('--no-turbo-inlining')

export async function watched<T>(body: (loop: Loop) => Promise<T>): Promise<T> {
  const uncaught: Error[] = []
  const note = (error: unknown): void => {
    uncaught.push(error instanceof Error ? error : new Error(String(error)))
  }
  process.on('uncaughtException', note)
  process.on('unhandledRejection', note)
  try {
    return await body({ repeat, uncaught: () => uncaught.shift() })
  } finally {
    process.off('uncaughtException', note)
    process.off('unhandledRejection', note)
  }
}
