// Replays the metadata journal for offline tools. The result is exact for a single broker, which
// commits its whole journal on start. In a cluster it may include uncommitted changes and miss
// recent ones.

import { emptyState, putTopic } from '../../../core/metadata/machine.ts'
import type { MetadataState } from '../../../core/metadata/types.ts'
import type { RaftLog } from '../../../core/raft/log.ts'
import type { RecoveredShard } from '../../../storage/journal/journal.ts'
import { restoreShard } from './records.ts'
import { ShardStateMachine } from './shard-state-machine.ts'

/** All shards as one state. Throws DAMAGED. */
export function journaledState(recovered: ReadonlyMap<number, RecoveredShard>): MetadataState {
  const all = emptyState()
  for (const [shard, found] of recovered) {
    const { snapshot, entries } = restoreShard(shard, found)
    const stateMachine = new ShardStateMachine(shard, NO_LISTENER)
    if (snapshot !== undefined) stateMachine.install(snapshot)
    stateMachine.apply(entries)
    for (const topic of stateMachine.state.topics.values()) putTopic(all, topic)
  }
  return all
}

/** The state at the end of a log, as if all its entries had committed. */
export function stateAtEnd(
  shard: number,
  log: RaftLog | undefined,
  end: number = log?.lastIndex ?? 0,
): MetadataState {
  const stateMachine = new ShardStateMachine(shard, NO_LISTENER)
  if (log?.snapshot !== undefined) stateMachine.install(log.snapshot)
  stateMachine.apply(log?.slice(log.firstIndex, end, Number.POSITIVE_INFINITY) ?? [])
  return stateMachine.state
}

const NO_LISTENER = { changed: () => {}, applied: () => {}, advanced: () => {} }
