// Lets callers use something one at a time, with bounds on their number and on their wait.

import { DECODER_TURN_WAIT_MS_MAX } from './timings.ts'

const WAITING_MAX = 256

export class Turns {
  private readonly waiting = new Set<() => void>()
  private isTaken = false

  /** Resolves to undefined, without running `use`, if a bound is passed. */
  async run<T>(use: () => Promise<T>): Promise<T | undefined> {
    if (this.isTaken && !(await this.wait())) return undefined
    this.isTaken = true
    try {
      return await use()
    } finally {
      const [next] = this.waiting
      if (next === undefined) this.isTaken = false
      else next()
    }
  }

  private wait(): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.waiting.size >= WAITING_MAX) return resolve(false)
      const end = (hasTurn: boolean = true): void => {
        clearTimeout(timer)
        this.waiting.delete(end)
        resolve(hasTurn)
      }
      const timer = setTimeout(end, DECODER_TURN_WAIT_MS_MAX, false)
      this.waiting.add(end)
    })
  }
}
