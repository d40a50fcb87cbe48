// A promise-based pause on an injected clock.

/** The part of the Clock port that base needs; base may not import ports. */
export interface Timers {
  after(ms: number, run: () => void): { cancel(): void }
}

export function sleep(clock: Timers, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.after(ms, resolve))
}
