// The brokers, users, settings and feature level, on the disk of a broker that is no member of shard 0.
// A member has them in its log. Either can then start while that shard has no quorum.
//
// A checked file with a metadata snapshot that has no topics.

import { Truncated } from '../../base/cursor.ts'
import { hasCode } from '../../base/has-code.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { decodeSnapshot, encodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { MetadataState } from '../../core/metadata/types.ts'
import { isMember } from '../../core/raft/members.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Disk, isDiskFullError } from '../../ports/disk.ts'
import { readChecked, writeChecked } from '../../storage/checked-file.ts'
import type { Shards } from './shards/shards.ts'
import { CLUSTER_STATE_SAVE_MS } from './timings.ts'

const PATH = 'cluster-state'

/** A file that is damaged or of a later release counts as missing, because it is only a copy. */
export async function readClusterState(disk: Disk): Promise<MetadataState | undefined> {
  try {
    const bytes = await readChecked(disk, PATH)
    return bytes && decodeSnapshot(bytes)
  } catch (error) {
    if (hasCode(error, 'DAMAGED') || error instanceof Truncated) return undefined
    throw error
  }
}

interface Saver {
  readonly scope: Scope
  readonly disk: Disk
  readonly nodeId: NodeId
  readonly shards: Shards
  readonly onFailed: (error: Error) => void
}

/** Call it once shard 0 has caught up, so that the file never goes back. */
export function keepClusterState({ scope, disk, nodeId, shards, onFailed }: Saver): void {
  let savedIndex = 0
  const save = async (): Promise<void> => {
    const { state, members } = shards.stateMachineOf(CLUSTER_SHARD)
    const { appliedIndex } = state
    if (appliedIndex === savedIndex || (members !== undefined && isMember(members, nodeId))) return
    const kept = { ...state, topics: new Map(), reservations: new Map() }
    try {
      await scope.track(writeChecked(disk, PATH, encodeSnapshot(kept)))
      savedIndex = appliedIndex
    } catch (error) {
      if (!isDiskFullError(error)) onFailed(error as Error)
    }
  }
  repeat(scope, { intervalMs: CLUSTER_STATE_SAVE_MS, aligned: true }, save)
}
