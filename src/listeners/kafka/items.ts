// Helpers for the lists of topics, partitions or resources in a request.

import { nextTurn } from '../../base/timing.ts'
import type { KafkaClientSession } from './handler.ts'

const CHUNK_ITEMS = 200

/** Bounds the concurrent work of one request, and lets other clients run between chunks. */
export async function mapInChunks<T, R>(
  { ports }: KafkaClientSession,
  items: readonly T[],
  map: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += CHUNK_ITEMS) {
    if (at > 0) await nextTurn(ports.clock)
    results.push(...(await Promise.all(items.slice(at, at + CHUNK_ITEMS).map((item) => map(item)))))
  }
  return results
}

/** Keeps a small request that repeats an item from producing a huge response. */
export function distinct<T>(items: readonly T[], keyOf: (item: T) => string): T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()]
}
