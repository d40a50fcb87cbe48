/**
 * Runs `work` for each item, at most `limit` at a time. After a failure it starts no more, waits for
 * the running ones and rejects with the first error.
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  limit: number,
  work: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = []
  let next = 0
  const run = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      const index = next++
      await work(items[index] as T, index).catch((error: unknown) => errors.push(error))
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, run))
  if (errors.length > 0) throw errors[0]
}
