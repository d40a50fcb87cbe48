// Loads the range state by replaying the open segment on top of its staged snapshot.
//
// Only entries below the recovered high watermark are committed. The rest stay pending until the
// segment is sealed.

import { Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding } from '../../base/steps.ts'
import { RangeState } from '../../core/producers/range-state.ts'
import { DiskError } from '../../ports/disk.ts'
import type { RangeReplica } from './range-replica.ts'
import { sectionTypesOf } from './section-types.ts'

/** Read errors may be transient. After this many attempts the replica counts as damaged. */
const LOAD_TRIES = 5

/** Rejects and marks the replica broken on damage. After a disk error the call may be retried. */
export async function load(copy: RangeReplica): Promise<void> {
  const { key } = copy
  try {
    await replayOpenSegment(copy)
  } catch (error) {
    // A broker that has left the range's replicas has no snapshot of the new segment.
    if (copy.status === 'gone') throw goneError(copy)
    const damaged = error instanceof EastGuardError && error.code === 'DAMAGED'
    if (!damaged || copy.fault !== undefined) throw error
    const unreadable = error.cause instanceof DiskError
    if (unreadable && ++copy.loadFailures < LOAD_TRIES) throw error
    // The damaged segment was sealed meanwhile. Load its successor.
    if (copy.key !== key) return await load(copy)
    // Fail waiting requests now instead of letting them time out.
    throw copy.markDamaged(error.message)
  }
}

async function replayOpenSegment(copy: RangeReplica): Promise<void> {
  const { store } = copy.context
  for (;;) {
    const { key } = copy
    const log = store.find(key)
    if (log?.damage !== undefined) throw copy.markDamaged(log.damage)
    const state = await stagedState(copy)
    if (log !== undefined) {
      for await (const entries of log.scan(0)) {
        for (const entry of entries) {
          state.append(entry)
          if (entry.entryNumber < log.highWatermark) state.commit(entry.entryNumber + 1)
        }
      }
    }
    if (copy.status === 'gone') throw goneError(copy)
    // The segment may have rolled during the scan.
    if (copy.key !== key) continue
    // A fence may have created an empty log during the load.
    copy.begin(state, log ?? store.find(key))
    return
  }
}

/** Returns the range state at the start of the open segment. Rejects with DAMAGED. */
export async function stagedState(copy: RangeReplica): Promise<RangeState> {
  const { range, context, open, key } = copy
  const { token, firstOffsets } = open
  const expiryMs = copy.topic.policy.producerIdExpiryMs ?? context.producerIdExpiryMs
  const types = sectionTypesOf(copy.topic)
  if (token === '') {
    return new RangeState(range.firstPartition, firstOffsets, expiryMs, types)
  }
  const bytes = context.staged.recall(key, token) ?? (await context.store.loadState(key, token))
  if (bytes === undefined) {
    throw new EastGuardError('DAMAGED', 'the range state snapshot is missing')
  }
  try {
    return await runStepsYielding(RangeState.decoding(bytes, expiryMs, types), context.clock)
  } catch (error) {
    if (!(error instanceof Truncated)) throw error
    const what = `the range state snapshot is damaged: ${error.message}`
    throw new EastGuardError('DAMAGED', what)
  }
}

function goneError({ fault }: RangeReplica): EastGuardError {
  return new EastGuardError(fault?.code ?? 'INTERNAL', fault?.message ?? 'the range is closed')
}
