// Says whether a peer's start explains a failed probe. Gossip announces a boot before the peer has read
// its journal and serves the cluster port. Its data port opens after the WAL is replayed, and all
// brokers then connect to it at once, while its code is still slow. A peer that was declared dead and
// returns, as after a freeze, has as many connections to open, and a backlog of work. The same holds
// for this broker after a freeze of its own.

import type { NodeId } from '../../model/ids.ts'
import { PEER_START_MS, WARM_UP_MS } from './timings.ts'

interface PeerStart {
  readonly boot: number | undefined
  readonly seenAtMs: number
  recoveredAtMs: number | undefined
}

export class PeerStarts {
  private readonly starts = new Map<NodeId, PeerStart>()

  observe(node: NodeId, boot: number | undefined, isRecovering: boolean, nowMs: number): void {
    let start = this.starts.get(node)
    if (start === undefined || start.boot !== boot) {
      start = { boot, seenAtMs: nowMs, recoveredAtMs: undefined }
      this.starts.set(node, start)
    }
    start.recoveredAtMs = isRecovering ? undefined : (start.recoveredAtMs ?? nowMs)
  }

  /** Either end of the link has returned. */
  onReturned(node: NodeId, nowMs: number): void {
    const start = this.starts.get(node)
    if (start?.recoveredAtMs !== undefined) start.recoveredAtMs = nowMs
  }

  isStarting(node: NodeId, atMs: number): boolean {
    const start = this.starts.get(node)
    if (start === undefined) return true
    const { seenAtMs, recoveredAtMs } = start
    return (
      atMs < (recoveredAtMs === undefined ? seenAtMs + PEER_START_MS : recoveredAtMs + WARM_UP_MS)
    )
  }
}
