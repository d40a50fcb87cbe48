// Real-time utilities for tests with child processes. Simulated tests use the virtual clock.

/** How often is looked whether something has come true. */
const LOOK_MS = 5
/** The same, when that takes a request to another process. */
const ASK_MS = 50

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Rejects when it has not come true by then. */
export async function within(
  ms: number,
  what: string,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = performance.now() + ms
  for (;;) {
    const answer = holds()
    if (await answer) return
    if (performance.now() > deadline) throw new Error(`${what}: not within ${ms} ms`)
    await pause(answer instanceof Promise ? ASK_MS : LOOK_MS)
  }
}

/** For people. */
export function secondsSince(beganMs: number): string {
  return ((performance.now() - beganMs) / 1000).toFixed(1)
}
