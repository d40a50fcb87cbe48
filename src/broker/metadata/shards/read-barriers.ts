// Linearizable metadata reads (Raft ReadIndex). A barrier gets an index from the shard's leader and
// waits until it is applied locally. Callers in one event loop turn share a request.

import type { EastGuardError } from '../../../base/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ShardLeader } from '../../../wire/peer/shards.ts'
import { SHARD_RESEND_MS, SHARD_RETRY_MS } from '../timings.ts'
import { unavailable } from './proposals.ts'

export interface ReadBarriersHost {
  readonly clock: Clock
  countTimeout(state: 'metadata_read'): void
  readonly timeoutMs: number
  /** Request ids start after this number. */
  readonly initialId: number
  appliedOf(shard: number): number
  leaderOf(shard: number): ShardLeader | undefined
  nextPeer(): NodeId | undefined
  /** Brings the next tick forward, for a retry. */
  tickSoon(): void
  /** Requests a read index. The response may arrive synchronously. */
  ask(node: NodeId, shard: number, id: number): void
}

interface Read {
  readonly shard: number
  readonly deadlineMs: number
  readonly waiting: { resolve(): void; reject(error: EastGuardError): void }[]
  sent: boolean
  dueMs: number
  index: number | undefined
}

export class ReadBarriers {
  /** The shards whose latest barrier has timed out. */
  readonly timedOut: Set<number> = new Set()
  private readonly host: ReadBarriersHost
  private readonly reads = new Map<number, Read>()
  /** Reads not yet sent, by shard. */
  private readonly gathering = new Map<number, Read>()
  /** By shard, the ids of the reads that wait for their index to be applied. */
  private readonly applying = new Map<number, Set<number>>()
  private last: number

  constructor(host: ReadBarriersHost) {
    this.host = host
    this.last = host.initialId
  }

  get size(): number {
    return this.reads.size
  }

  /** Rejects with METADATA_UNAVAILABLE on timeout. */
  readBarrier(shard: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.readOf(shard).waiting.push({ resolve, reject })
    })
  }

  /** Sends a request that no barrier waits for, only so that the broker responds. */
  probe(node: NodeId, shard: number): void {
    this.host.ask(node, shard, ++this.last)
  }

  private readOf(shard: number): Read {
    const gathering = this.gathering.get(shard)
    if (gathering !== undefined) return gathering
    const { clock, timeoutMs } = this.host
    const now = clock.monotonic()
    const read: Read = {
      shard,
      deadlineMs: now + timeoutMs / 2,
      waiting: [],
      sent: false,
      dueMs: now,
      index: undefined,
    }
    if (this.gathering.size === 0) clock.nextTurn(() => this.sendGathered())
    this.gathering.set(shard, read)
    return read
  }

  private sendGathered(): void {
    const gathered = [...this.gathering.values()]
    this.gathering.clear()
    for (const read of gathered) {
      const id = ++this.last
      this.reads.set(id, read)
      this.send(id, read)
    }
  }

  private send(id: number, read: Read): void {
    const { host } = this
    const leader = host.leaderOf(read.shard)
    // A leader that did not respond may be down, so try another broker.
    const to = leader === undefined || read.sent ? host.nextPeer() : leader.node
    read.sent = to === leader?.node
    read.dueMs = host.clock.monotonic() + (read.sent ? SHARD_RESEND_MS : SHARD_RETRY_MS)
    if (!read.sent) host.tickSoon()
    if (to !== undefined) host.ask(to, read.shard, id)
  }

  tick(): void {
    const now = this.host.clock.monotonic()
    for (const [id, read] of this.reads) {
      if (now >= read.deadlineMs) {
        this.forget(id, read)
        this.timedOut.add(read.shard)
        this.host.countTimeout('metadata_read')
        const reason = read.index === undefined ? 'no leader responded' : 'this broker lags behind'
        const error = unavailable(read.shard, reason)
        for (const waiter of read.waiting) waiter.reject(error)
      } else if (read.index === undefined && now >= read.dueMs) this.send(id, read)
    }
  }

  onLeaderChanged(shard: number): void {
    for (const [id, read] of this.reads) {
      if (read.shard !== shard || read.index !== undefined) continue
      read.sent = false
      this.send(id, read)
    }
  }

  /** Handles a response. `index` is undefined if the responder is not the leader. */
  onResponse(id: number, index: number | undefined): void {
    const read = this.reads.get(id)
    if (read === undefined || read.index !== undefined) return
    if (index === undefined) {
      read.sent = false
      read.dueMs = Math.min(read.dueMs, this.host.clock.monotonic() + SHARD_RETRY_MS)
      this.host.tickSoon()
      return
    }
    read.index = index
    this.applying.set(read.shard, (this.applying.get(read.shard) ?? new Set<number>()).add(id))
    this.settle(id, read)
  }

  onAdvanced(shard: number): void {
    for (const id of this.applying.get(shard) ?? []) this.settle(id, this.reads.get(id) as Read)
  }

  private settle(id: number, read: Read): void {
    if (read.index === undefined || this.host.appliedOf(read.shard) < read.index) return
    this.forget(id, read)
    this.timedOut.delete(read.shard)
    for (const waiter of read.waiting) waiter.resolve()
  }

  private forget(id: number, { shard }: Read): void {
    this.reads.delete(id)
    const ids = this.applying.get(shard)
    if (ids?.delete(id) === true && ids.size === 0) this.applying.delete(shard)
  }

  close(error: EastGuardError): void {
    for (const reads of [this.reads, this.gathering]) {
      for (const { waiting } of reads.values()) for (const waiter of waiting) waiter.reject(error)
      reads.clear()
    }
    this.applying.clear()
  }
}
