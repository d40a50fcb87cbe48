// Helpers for the lists of topics, partitions or resources in a request.

import { nextTurn } from '../../base/timing.ts'
import { disconnected } from '../../broker/api.ts'
import type { KafkaClientSession } from './handler.ts'

const CHUNK_ITEMS = 200
/** Nested lists share this limit, which they would otherwise multiply. */
const TURN_ITEMS_MAX = 2 * CHUNK_ITEMS

/** The items that each connection has started in this event loop turn. */
const started = new WeakMap<KafkaClientSession, number>()

/**
 * Bounds the concurrent work of one request, and lets other clients run between chunks. After a
 * disconnect it gives up between chunks, unless the client may leave without its response.
 */
export async function mapInChunks<T, R>(
  session: KafkaClientSession,
  items: readonly T[],
  map: (item: T) => Promise<R>,
  outlivesClient: boolean = false,
): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += CHUNK_ITEMS) {
    const chunk = items.slice(at, at + CHUNK_ITEMS)
    if (at > 0) await nextTurn(session.ports.clock)
    if (at > 0 && session.memory.isClosed && !outlivesClient) throw disconnected()
    while (chunk.length > 1 && !tryStart(session, chunk.length)) await nextTurn(session.ports.clock)
    results.push(...(await Promise.all(chunk.map((item) => map(item)))))
  }
  return results
}

function tryStart(session: KafkaClientSession, items: number): boolean {
  const count = started.get(session) ?? 0
  if (count + items > TURN_ITEMS_MAX) return false
  if (count === 0) session.ports.clock.nextTurn(() => started.delete(session))
  started.set(session, count + items)
  return true
}

/** Keeps a small request that repeats an item from producing a huge response. */
export function distinct<T>(items: readonly T[], keyOf: (item: T) => string): T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()]
}

/** The values that occur more than once. */
export function repeated<T>(values: readonly T[]): Set<T> {
  const seen = new Set<T>()
  return new Set(values.filter((value) => seen.has(value) || !seen.add(value)))
}

/** The partitions of each topic, without repeats, which could multiply the response. */
export function partitionsByTopic(
  topics: readonly { readonly name: string; readonly partitionIndexes: readonly number[] }[],
): Map<string, Set<number>> {
  const merged = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of topics) {
    const partitions = merged.get(name) ?? new Set<number>()
    for (const partition of partitionIndexes) partitions.add(partition)
    merged.set(name, partitions)
  }
  return merged
}
