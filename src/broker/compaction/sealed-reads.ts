// Reads a sealed segment of one exact generation: from this broker, another replica or the object store.

import { EastGuardError } from '../../base/errors.ts'
import { isOffloaded, type SegmentOfPartition } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { OffloadedReads } from '../read/offloaded.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { CHUNK_BYTES, READ_INPUT } from './methods.ts'
import type { CompactionReplica } from './replica.ts'
import { COMPACTION_CALL_MS } from './timings.ts'

export interface SealedReadDeps {
  readonly calls: PeerCalls
  readonly offloaded: OffloadedReads
  readonly replica: CompactionReplica
}

export interface SealedRead {
  readonly partition: number
  readonly offset: number
  /** Another replica always sends a whole chunk. */
  readonly maxBytes?: number
  readonly joinsBatches?: boolean
}

export class SealedReads {
  private readonly deps: SealedReadDeps
  /** They are asked last. */
  private readonly failedSources = new Set<NodeId>()

  constructor(deps: SealedReadDeps) {
    this.deps = deps
  }

  async read(
    topic: Topic,
    source: SegmentOfPartition,
    { partition, offset, maxBytes = CHUNK_BYTES, joinsBatches = false }: SealedRead,
  ): Promise<readonly Entry[]> {
    const { calls, replica, offloaded } = this.deps
    const { range, segment } = source
    if (isOffloaded(segment))
      return await offloaded.open(topic, source).read(partition, offset, maxBytes)
    const key = { topicId: topic.topicId, range: range.range, segment: storageNumber(segment) }
    const at = { key, partition, offset }
    const rank = (node: NodeId): number =>
      node === calls.nodeId ? -1 : Number(this.failedSources.has(node))
    let failure: unknown
    for (const node of segment.replicas.toSorted((a, b) => rank(a) - rank(b))) {
      try {
        const entries =
          node === calls.nodeId
            ? await replica.read(at, maxBytes, joinsBatches)
            : (await calls.call(node, READ_INPUT, at, COMPACTION_CALL_MS)).entries
        this.failedSources.delete(node)
        if (entries.some(({ recordCount }) => recordCount > 0)) return entries
      } catch (error) {
        failure = error
        this.failedSources.add(node)
      }
    }
    throw failure ?? missingOffset(partition, offset)
  }
}

export function missingOffset(partition: number, offset: number): EastGuardError {
  return new EastGuardError(
    'DAMAGED',
    `offset ${offset} of partition ${partition} is missing from its sealed segment`,
  )
}
