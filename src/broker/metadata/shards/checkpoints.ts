// Raft log compaction. A shard is snapshotted when its records outgrow its last snapshot, or when
// it pins the oldest file of an oversized journal, or when this broker is no longer its member. One
// checkpoint runs at a time.

import { encodeSnapshot } from '../../../core/metadata/snapshot.ts'
import { isDiskFullError } from '../../../ports/disk.ts'
import { CHECKPOINT_FULL_PAUSE_MS } from '../timings.ts'
import { stateAtEnd } from './journaled-state.ts'
import type { RaftReplica, ReplicaHost } from './raft-replica.ts'
import type { ShardStateMachine } from './shard-state-machine.ts'

/** Journal file count above which checkpoints are forced. */
const FILES_MAX = 4

export interface CheckpointsHost extends ReplicaHost {
  /** Minimum journal bytes per shard between snapshots. */
  readonly snapshotBytesLeast: number
  replica(shard: number): RaftReplica | undefined
  stateMachineOf(shard: number): ShardStateMachine
  failed(error: Error): void
}

export class Checkpoints {
  private readonly host: CheckpointsHost
  /** Size of each shard's last snapshot. */
  private readonly lastBytes = new Map<number, number>()
  private running = false
  /** Earliest retry after a checkpoint failed on a full disk. */
  private fullUntilMs: number | undefined

  constructor(host: CheckpointsHost) {
    this.host = host
  }

  /** Starts a checkpoint if the shard's log has grown enough. */
  applied(shard: number): void {
    const { journal, snapshotBytesLeast } = this.host
    const thresholdBytes = Math.max(snapshotBytesLeast, this.lastBytes.get(shard) ?? 0)
    if (journal.bytesSinceSnapshot(shard) >= thresholdBytes) this.start(shard)
  }

  tick(): void {
    const { journal } = this.host
    if (journal.filesInUse <= FILES_MAX) return
    const oldest = journal.oldestPinningShard
    if (oldest !== undefined) this.start(oldest)
  }

  /** Frees the entries of a removed member. Its snapshot stays, for elections and for recovery. */
  removed(shard: number): void {
    this.start(shard, true)
  }

  private start(shard: number, isRemoved = false): void {
    if (this.running || this.host.clock.monotonic() < (this.fullUntilMs ?? 0)) return
    const replica = this.host.replica(shard)
    if (replica === undefined) return
    this.running = true
    void this.checkpoint(replica, isRemoved).finally(() => {
      this.running = false
    })
  }

  private async checkpoint(replica: RaftReplica, isRemoved: boolean): Promise<void> {
    const { shard, raft } = replica
    const stateMachine = this.host.stateMachineOf(shard)
    try {
      // A feed may have advanced the state beyond the local log, and a partial view clears it.
      if (isRemoved) raft.compactAll(encodeSnapshot(stateAtEnd(shard, raft.log, raft.appliedIndex)))
      else if (stateMachine.appliedIndex === raft.appliedIndex) {
        raft.compact(stateMachine.appliedIndex, encodeSnapshot(stateMachine.state))
      }
      this.lastBytes.set(shard, await replica.checkpoint())
      this.fullUntilMs = undefined
    } catch (error) {
      if (!isDiskFullError(error)) {
        this.host.failed(error as Error)
        return
      }
      if (this.fullUntilMs === undefined) {
        const message = 'No disk space for a metadata snapshot; the journal grows meanwhile'
        this.host.log.warn(message, { shard, err: error })
      }
      this.fullUntilMs = this.host.clock.monotonic() + CHECKPOINT_FULL_PAUSE_MS
    }
  }
}
