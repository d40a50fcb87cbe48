// Tracks which followers of a shard are waiting for a commit. The others can learn the commit index
// with the next batch of messages, which saves a write and a wake-up on both sides.

import type { Append, Members } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Affected } from './shard-state-machine.ts'

export class AwaitedCommits {
  private readonly indexes = new Map<NodeId, number>()

  /** The members among `nodes` have to act on the entries up to `index`. */
  add(nodes: Affected, index: number, { voters, learners }: Members): void {
    for (const node of [...voters, ...learners]) {
      if (nodes !== 'all' && !nodes.includes(node)) continue
      this.indexes.set(node, Math.max(index, this.indexes.get(node) ?? 0))
    }
  }

  /** Whether the append must be sent at once. Call it once for each. */
  isUrgent({ to, entries, prevIndex, commit }: Append): boolean {
    const awaited = this.indexes.get(to)
    if (awaited === undefined) return entries.length > 0
    if (Math.min(commit, prevIndex + entries.length) >= awaited) this.indexes.delete(to)
    return true
  }
}
