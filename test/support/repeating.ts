/** Repeats `step` until the returned function is called. */
export function repeating(step: (round: number) => Promise<unknown>): () => Promise<void> {
  let isStopped = false
  const running = (async () => {
    for (let round = 0; !isStopped; round++) await step(round)
  })()
  return () => {
    isStopped = true
    return running
  }
}
