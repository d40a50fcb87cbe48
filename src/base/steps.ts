// Cooperative scheduling: long computations yield to the event loop between steps.

import { nextTurn } from './timing.ts'

/** Each step takes no more than a few milliseconds. */
export type Steps<T> = Generator<undefined, T, undefined>

export function runStepsSync<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
  }
}

export async function runStepsYielding<T>(
  steps: Steps<T>,
  clock: { nextTurn(run: () => void): void },
): Promise<T> {
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
    await nextTurn(clock)
  }
}
