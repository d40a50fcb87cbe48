// Sends the Raft heartbeats of all idle shards as one message per peer, and acknowledges them with
// one, bypassing the outboxes and the scheduler. Each item means the same as the Raft message that
// it replaces. Anything that changes a replica's state takes the normal path.

import { appendTo } from '../../../base/collections/maps.ts'
import type { Message } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { HeartbeatMessage, ShardHeartbeat, ShardRound } from '../../../wire/peer/shards.ts'
import type { RaftReplica } from './raft-replica.ts'

type Replica = Pick<RaftReplica, 'shard' | 'raft' | 'busy' | 'isWaitingForSpace'>

export interface CoalescedHeartbeatsHost {
  readonly nodeId: NodeId
  readonly shards: number
  readonly replicas: ReadonlyMap<number, Replica>
  send(to: NodeId, message: HeartbeatMessage): void
  /** Delivers a Raft message on the normal path. */
  deliver(shard: number, message: Message): void
}

export class CoalescedHeartbeats {
  private readonly host: CoalescedHeartbeatsHost
  private readonly outgoing = new Map<NodeId, ShardHeartbeat[]>()

  constructor(host: CoalescedHeartbeatsHost) {
    this.host = host
  }

  /** Ticks a replica, collecting its heartbeats until `flush` if it is idle. */
  tick(replica: Replica, now: number, graceMs: number): void {
    const { shard, raft } = replica
    if (!isIdle(replica)) return raft.tick(now, graceMs)
    raft.tick(now, graceMs, (to, commit, round) => {
      const heartbeat = { shard, term: raft.term, round, commit }
      appendTo(this.outgoing, to, heartbeat)
    })
  }

  flush(): void {
    for (const [to, shards] of this.outgoing) this.host.send(to, { kind: 'heartbeats', shards })
    this.outgoing.clear()
  }

  receive(from: NodeId, message: HeartbeatMessage, now: number): void {
    if (message.kind === 'heartbeats') this.onHeartbeats(from, message.shards, now)
    else this.onAcks(from, message.shards, now)
  }

  private onHeartbeats(from: NodeId, heartbeats: readonly ShardHeartbeat[], now: number): void {
    const { host } = this
    const acks: ShardRound[] = []
    for (const heartbeat of heartbeats) {
      const { shard, term, commit, round } = heartbeat
      const replica = host.replicas.get(shard)
      if (replica && isIdle(replica) && replica.raft.tryHeartbeat(from, term, commit, now)) {
        acks.push(heartbeat)
      } else if (shard < host.shards) {
        host.deliver(shard, { kind: 'heartbeat', from, to: host.nodeId, term, commit, round })
      }
    }
    if (acks.length > 0) host.send(from, { kind: 'heartbeat-acks', shards: acks })
  }

  private onAcks(from: NodeId, acks: readonly ShardRound[], now: number): void {
    const { host } = this
    const to = host.nodeId
    for (const { shard, term, round } of acks) {
      const replica = host.replicas.get(shard)
      if (replica?.raft.term !== term || replica.isWaitingForSpace) continue
      if (replica.raft.leading?.tryHeartbeatAck(from, round, now) === true) continue
      host.deliver(shard, { kind: 'append-answer', from, to, term, round, result: { ok: true } })
    }
  }
}

/** Whether all of the replica's state is durable and it has no message waiting. */
function isIdle({ busy, isWaitingForSpace, raft }: Replica): boolean {
  return !(busy || isWaitingForSpace || raft.hasWork)
}
