// Lets a broker with logins start while shard 0 has no quorum. Users and grants from before its
// restart may since have been revoked, so it first compares them with those of the serving brokers.
// If they are the same, it admits no client that those do not admit already.

import { crc32c } from '../../base/checksum.ts'
import { emptyState } from '../../core/metadata/machine.ts'
import { encodeSnapshot } from '../../core/metadata/snapshot.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { PeerMessage } from '../../wire/peer/shards.ts'
import { clusterLevel } from './feature-level.ts'
import type { ShardedLog } from './sharded-log.ts'

interface Dependencies {
  readonly nodeId: NodeId
  readonly log: Pick<ShardedLog, 'state' | 'tryCatchUp'>
  isServing(): boolean
  send(to: NodeId, message: PeerMessage): void
}

export class AccessCheck {
  private readonly deps: Dependencies
  /** The checksums that the present round has brought. */
  private readonly answers = new Set<number>()

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  receive(from: NodeId, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (message.kind !== 'access-check') continue
      if (message.checksum !== undefined) this.answers.add(message.checksum)
      else if (this.deps.isServing())
        this.deps.send(from, { kind: 'access-check', checksum: this.checksum() })
    }
  }

  /** Resolves once shard 0 has caught up, or all answers of a round agree with this broker. */
  async confirmed(): Promise<void> {
    const { nodeId, log } = this.deps
    for (;;) {
      this.answers.clear()
      const peers = clusterLevel(log) >= FEATURE_LEVEL_6 ? log.state.nodes : []
      for (const [node, { role }] of peers)
        if (node !== nodeId && role !== 'removed')
          this.deps.send(node, { kind: 'access-check', checksum: undefined })
      if ((await log.tryCatchUp(CLUSTER_SHARD)) === undefined) return
      if (this.answers.size === 1 && this.answers.has(this.checksum())) return
    }
  }

  private checksum(): number {
    return crc32c(encodeSnapshot({ ...emptyState(), access: this.deps.log.state.access }))
  }
}
