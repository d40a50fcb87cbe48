// Batches IO across Raft groups: one journal sync, and one frame per peer, per event loop turn.
//
//   mark(replica) ──next turn──> take effects ─> send messages
//                                  └─> append records ──one sync──> send dependent messages
//
// A replica is skipped until its records are durable; the others continue.

import { appendTo, getOrAdd } from '../../../base/collections/maps.ts'
import type { Scope } from '../../../base/scope.ts'
import type { Effects } from '../../../core/raft/types.ts'
import type { Message } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { Journal } from '../../../storage/journal/journal.ts'
import type { PeerMessage } from '../../../wire/peer/shards.ts'
import { RAFT_LINGER_MS } from '../timings.ts'
import type { RaftReplica } from './raft-replica.ts'

export interface RaftSchedulerHost {
  readonly scope: Scope
  readonly journal: Journal
  send(to: NodeId, messages: readonly PeerMessage[]): void
  /** Applies effects that need not wait for the local sync. An exception stops the broker. */
  onEffects(replica: RaftReplica, effects: Effects): void
  /** Reports a disk or decoding failure. The host must stop the scope at once, and then the broker. */
  failed(error: Error): void
}

export class RaftScheduler {
  private readonly host: RaftSchedulerHost
  private readonly marked = new Set<RaftReplica>()
  private readonly outgoing = new Map<NodeId, PeerMessage[]>()
  private readonly lingering = new Map<NodeId, PeerMessage[]>()
  /** The peers whose held messages are sent when `lingerTimer` fires. */
  private readonly dueLater = new Set<NodeId>()
  private lingerTimer: Timer | undefined
  /**
   * `syncs` counts the batches that wait for the journal. `progressedAtMs` is when that wait began,
   * or when the journal last finished a batch.
   */
  private syncs = 0
  private progressedAtMs = 0
  private scheduled = false

  constructor(host: RaftSchedulerHost) {
    this.host = host
  }

  /** How long the journal has made no progress on the records that wait for it. */
  get stalledMs(): number {
    return this.syncs === 0 ? 0 : this.host.scope.clock.monotonic() - this.progressedAtMs
  }

  /** Schedules a replica that may have new effects. */
  mark(replica: RaftReplica): void {
    this.marked.add(replica)
    this.schedule()
  }

  /** Queues a message for this turn's batch. */
  send(to: NodeId, message: PeerMessage): void {
    this.batchFor(to).push(message)
    this.schedule()
  }

  /** Holds a message until the peer's next batch, or for RAFT_LINGER_MS. Messages stay in order. */
  sendLater(to: NodeId, message: PeerMessage): void {
    this.sendWithNext(to, message)
    if (!this.lingering.has(to)) return
    this.dueLater.add(to)
    this.lingerTimer ??= this.host.scope.after(RAFT_LINGER_MS, () => {
      this.lingerTimer = undefined
      if (this.dueLater.size > 0) this.schedule()
      for (const peer of this.dueLater) this.batchFor(peer)
    })
  }

  /**
   * Holds a response that delays no request until the next batch to that peer. The peer's next
   * heartbeat or renewal causes such a batch at the latest.
   */
  sendWithNext(to: NodeId, message: PeerMessage): void {
    const batch = this.outgoing.get(to)
    if (batch === undefined) appendTo(this.lingering, to, message)
    else batch.push(message)
  }

  /** Sends without waiting for the next turn, together with the messages that are held. */
  sendNow(to: NodeId, messages: readonly PeerMessage[]): void {
    this.host.send(to, [...this.takeLingering(to), ...messages])
  }

  private takeLingering(to: NodeId): PeerMessage[] {
    const messages = this.lingering.get(to) ?? []
    this.lingering.delete(to)
    this.dueLater.delete(to)
    return messages
  }

  private batchFor(to: NodeId): PeerMessage[] {
    return getOrAdd(this.outgoing, to, () => this.takeLingering(to))
  }

  private schedule(): void {
    if (this.scheduled) return
    this.scheduled = true
    this.host.scope.nextTurn(() => this.run())
  }

  private run(): void {
    this.scheduled = false
    if (this.host.scope.stopped) return
    try {
      const synced = this.takeAll()
      if (synced.length > 0) this.whenDurable(this.host.journal.sync(), synced)
    } catch (error) {
      this.host.failed(error as Error)
      return
    }
    this.flush()
  }

  private takeAll(): readonly (readonly [RaftReplica, Effects])[] {
    const synced: [RaftReplica, Effects][] = []
    for (const replica of this.marked) {
      if (replica.busy) continue
      this.marked.delete(replica)
      // Common on idle shards, where heartbeat responses change nothing.
      if (!replica.raft.hasWork) continue
      const effects = replica.raft.take()
      this.host.onEffects(replica, effects)
      this.sendAll(replica, effects.messages)
      const written = replica.write(effects)
      if (written === false) {
        for (const message of effects.messagesAfterSync) {
          const raft = { kind: 'raft', shard: replica.shard, message } as const
          // Nobody waits for the response to an append that only carried the commit index.
          if (message.kind === 'append-answer' && message.result.ok)
            this.sendWithNext(message.to, raft)
          else this.send(message.to, raft)
        }
        continue
      }
      replica.busy = true
      if (written === true) synced.push([replica, effects])
      else this.whenDurable(written, [[replica, effects]])
    }
    return synced
  }

  private whenDurable(
    durable: Promise<void>,
    taken: readonly (readonly [RaftReplica, Effects])[],
  ): void {
    if (this.syncs++ === 0) this.progressedAtMs = this.host.scope.clock.monotonic()
    durable.then(
      () => {
        this.syncs--
        this.progressedAtMs = this.host.scope.clock.monotonic()
        for (const [replica, effects] of taken) {
          replica.busy = false
          replica.raft.persisted(effects.mark)
          this.sendAll(replica, effects.messagesAfterSync)
          this.marked.add(replica)
        }
        this.run()
      },
      (error: unknown) => {
        this.host.failed(error as Error)
      },
    )
  }

  private sendAll(replica: RaftReplica, messages: readonly Message[]): void {
    for (const message of messages) {
      const raft = { kind: 'raft', shard: replica.shard, message } as const
      const mayWait = message.kind === 'append' && !replica.awaitedCommits.isUrgent(message)
      if (mayWait) this.sendLater(message.to, raft)
      else this.send(message.to, raft)
    }
  }

  private flush(): void {
    for (const [to, messages] of this.outgoing) this.host.send(to, messages)
    this.outgoing.clear()
  }
}
