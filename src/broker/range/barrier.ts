// The barrier before a leader answers from its range state: an end offset, a committed offset, the
// state of a transaction, or a final refusal.
//
// A successor may open while the old leader still holds its lease, so the lease proves nothing.
// After the barrier, this broker has applied every roll that had committed when the barrier began.
// If it still leads the range, its state includes all that was acknowledged at acks=all by then.
// The barriers that begin in one turn of the event loop share one request per metadata shard.

import { EastGuardError } from '../../base/errors.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { RangeReplica } from './range-replica.ts'

export type BarrierLog = Pick<MetadataLog, 'readBarrier'>

export interface Leading {
  readonly replica: Pick<RangeReplica, 'key' | 'name' | 'open' | 'range' | 'status'>
  readonly segment: Pick<SegmentLeader, 'mayBeSealed'> | undefined
}

interface DecidingLeader extends Leading {
  /** The segment that is open when the decision begins. */
  readonly segment: Pick<SegmentLeader, 'mayBeSealed' | 'end' | 'highWatermark'>
  stillLeads(): boolean
}

/** Whether a roll may have committed because of this leader's own offer, fence or restart. */
export function mayBeSealed({ segment }: Leading): boolean {
  return segment?.mayBeSealed ?? true
}

/** Only its own offer, fence or restart gives a sole replica a successor. */
export function needsBarrier(leader: Leading): boolean {
  return leader.replica.open.replicas.length > 1 || mayBeSealed(leader)
}

/**
 * Resolves with a retriable error if the barrier has failed. Otherwise the caller must check that
 * this broker still leads, and only then decide.
 */
export async function passBarrier(
  metadata: BarrierLog,
  { replica }: Leading,
): Promise<EastGuardError | undefined> {
  try {
    const topic = await metadata.readBarrier({ topicId: replica.key.topicId })
    if (topic === undefined || !lagsBehind(replica, topic)) return undefined
    return new EastGuardError('NOT_LEADER', `${replica.name}: a later segment has opened`)
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    if (replica.open.replicas.length === 1) return error
    const message = `${replica.name}: another broker may be the leader, because ${error.message}`
    return new EastGuardError('NOT_LEADER', message, { cause: error })
  }
}

/** A stopping broker still applies metadata, but no longer passes it on to its replicas. */
function lagsBehind({ key, range, status }: Leading['replica'], topic: Topic): boolean {
  if (status === 'gone') return false
  const active = activeRange(topic, range.firstPartition)
  return active?.range !== key.range || openOf(active)?.segment !== key.segment
}

/**
 * For a request that decides first, because it usually appends. The returned function rejects with
 * a retriable error unless the leader's state was current from this call on. It needs no barrier if
 * an entry has been appended and committed since, because one fenced replica would have prevented that.
 */
export function beginDecision(metadata: BarrierLog, leader: DecidingLeader): () => Promise<void> {
  const { replica, segment } = leader
  const { end } = segment
  const first = replica.key.segment
  const isCertain = !needsBarrier(leader)
  return async () => {
    if (isCertain || segment.highWatermark > end) return
    const error = await passBarrier(metadata, leader)
    if (error !== undefined) throw error
    // Another broker may have led a segment in between.
    if (!leader.stillLeads() || replica.key.segment > first + 1)
      throw new EastGuardError('NOT_LEADER', `${replica.name}: the leader has changed`)
  }
}
