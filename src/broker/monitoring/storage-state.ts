// Sizes and damage of this broker's segment replicas.

import type { Clock } from '../../ports/clock.ts'
import type { LogStore } from '../../storage/types.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

/** A scan visits every segment, so a broker with more segments does it less often. */
const RESCAN_MS_PER_SEGMENT = 5

export interface StorageState {
  readonly bytesByTopic: ReadonlyMap<string, number>
  readonly damaged: number
}

export function storageStateOf(
  store: LogStore,
  metadata: MetadataLog,
  clock: Clock,
): () => StorageState {
  let state: StorageState | undefined
  let rescanAtMs = 0
  return () => {
    if (state !== undefined && clock.monotonic() < rescanAtMs) return state
    const keys = store.keys()
    const bytesByTopic = new Map<string, number>()
    let damaged = 0
    for (const key of keys) {
      const name = ifPresent(metadata.topic(key.topicId))?.name
      const log = store.find(key)
      if (name === undefined || log === undefined) continue
      bytesByTopic.set(name, (bytesByTopic.get(name) ?? 0) + log.bytes)
      if (log.damage !== undefined || log.verifier.fault !== undefined) damaged++
    }
    rescanAtMs = clock.monotonic() + keys.length * RESCAN_MS_PER_SEGMENT
    state = { bytesByTopic, damaged }
    return state
  }
}
