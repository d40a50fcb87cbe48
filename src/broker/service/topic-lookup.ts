// Finds topics in the metadata, and turns a refused command into the error that a client gets.

import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import type { Refusal } from '../../core/metadata/commands.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { MetadataLog, TopicRef } from '../metadata/types.ts'

const ROUTE_FRESH_MS = 500

/** A linearizable lookup. Rejects with UNKNOWN_TOPIC or METADATA_UNAVAILABLE. */
export async function findFresh(metadata: MetadataLog, ref: TopicRef): Promise<Topic> {
  await metadata.readBarrier(ref)
  return findKnown(metadata, ref)
}

/**
 * Like `findFresh`, but falls back to local metadata after ROUTE_FRESH_MS, so that local data
 * stays readable during a partition. Redirects correct a stale route.
 */
export async function findRoute(
  metadata: MetadataLog,
  clock: Clock,
  ref: TopicRef,
): Promise<Topic> {
  const fresh = metadata.readBarrier(ref)
  await waitAtMost(clock, ROUTE_FRESH_MS, Promise.allSettled([fresh]))
  const known = findLocal(metadata, ref)
  if (known !== undefined) return known
  await fresh
  return findKnown(metadata, ref)
}

/** Looks up local metadata, which may be stale. */
export function findLocal({ state }: MetadataLog, ref: TopicRef): Topic | undefined {
  return ref.name !== undefined ? state.topicsByName.get(ref.name) : state.topics.get(ref.topicId)
}

/** Like `findLocal`, but throws UNKNOWN_TOPIC. */
export function findKnown(metadata: MetadataLog, ref: TopicRef): Topic {
  const topic = findLocal(metadata, ref)
  if (topic !== undefined) return topic
  const what = ref.name !== undefined ? `named '${ref.name}'` : `with the id ${ref.topicId}`
  throw new EastGuardError('UNKNOWN_TOPIC', `there is no topic ${what}`)
}

export function refused({ code, message, detail }: Refusal, hint?: string): EastGuardError {
  return new EastGuardError(code, message, { detail, ...(hint === undefined ? {} : { hint }) })
}
