// The memory that all clients of a broker may cause it to hold. docs/internals/architecture.md#memory has the
// design.
//
// A client that stops reading, or stops in the middle of a request, never releases its memory. So
// while a pool is exhausted, such clients are disconnected, and long polls are answered early.

import { DecompressionBudget } from '../../base/compression/budget.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { type MemoryLimits, POOL_NAMES, type PoolName } from '../../model/memory-limits.ts'
import {
  ClientMemory,
  type MemoryClient,
  type SharedMemory,
  type Transfer,
} from './client-memory.ts'
import { Charge, MemoryAccount, MemoryPool } from './pool.ts'
import { CLIENT_TRANSFER_MS_MAX, STALLED_CLIENT_CHECK_MS } from './timings.ts'
import { TurnScheduler } from './turn-scheduler.ts'

/**
 * A client counts as stalled if it makes too little progress over this many checks. Checks are
 * counted instead of time, because the broker itself may stall.
 */
const STALL_CHECKS = 3
/**
 * A client that reads steadily may show no progress for seconds, while the kernel drains its send
 * buffer. One that has read more than the kernel can buffer is judged over more checks.
 */
const READER_STALL_CHECKS = 13
const KERNEL_BUFFER_BYTES = 8 * 1024 * 1024
const ENCODES_MAX = 2

export class MemoryBudget {
  readonly limits: MemoryLimits
  readonly pools: Readonly<Record<PoolName, MemoryPool>>
  readonly decompression: DecompressionBudget
  evictions = 0
  private readonly shared: SharedMemory
  /** Each client's transfers at the latest checks, oldest first. */
  private readonly clients = new Map<ClientMemory, (readonly Transfer[])[]>()
  private readonly checker: PeriodicTask

  constructor(scope: Scope, limits: MemoryLimits) {
    const { clock } = scope
    this.checker = new PeriodicTask(scope, {}, () => this.check())
    this.limits = limits
    this.decompression = new DecompressionBudget(limits.decompressedBytes)
    const pools = POOL_NAMES.map((name) => [
      name,
      new MemoryPool(limits.pools[name], () => this.checker.runWithin(STALLED_CLIENT_CHECK_MS)),
    ])
    this.pools = Object.fromEntries(pools) as Record<PoolName, MemoryPool>
    this.shared = {
      pools: this.pools,
      schedulers: {
        request: new TurnScheduler(clock, 1),
        encode: new TurnScheduler(clock, ENCODES_MAX),
        query: new TurnScheduler(clock, limits.queries),
        status: new TurnScheduler(clock, limits.queries),
      },
      onClosed: (memory) => void this.clients.delete(memory),
    }
  }

  /** No response is built while `unsentBytesMax` are unsent. The caller must close the result. */
  open(client: MemoryClient, unsentBytesMax: number = Infinity): ClientMemory {
    const memory = new ClientMemory(this.shared, client, unsentBytesMax)
    this.clients.set(memory, [])
    return memory
  }

  /** An empty charge for work on behalf of several clients. */
  sharedCharge(pool: PoolName): Charge {
    return new Charge(new MemoryAccount(this.pools[pool]))
  }

  private check(): void {
    const exhausted = POOL_NAMES.filter(
      (name) => this.pools[name].waiting > 0 || this.pools[name].isOverLimit,
    )
    for (const [{ client }, samples] of this.clients) {
      if (exhausted.length === 0) samples.length = 0
      else if (samples.push(client.transfers()) > READER_STALL_CHECKS) samples.shift()
    }
    for (const name of exhausted) this.reclaim(name)
    if (exhausted.length > 0) this.checker.runWithin(STALLED_CLIENT_CHECK_MS)
  }

  /** Takes memory from the clients that hold the most, until the waiters can be served. */
  private reclaim(name: PoolName): void {
    const { isReserveExhausted, shortfall } = this.pools[name]
    const holders = [...this.clients]
      .filter(([memory]) => isReserveExhausted || !memory.accounts[name].isSmall)
      .map(([memory, samples]) => ({ memory, samples, bytes: memory.accounts[name].bytes }))
      .filter(({ bytes }) => bytes > 0)
      .sort((a, b) => b.bytes - a.bytes)
    let missing = Math.max(1, shortfall)
    for (const { memory, samples, bytes } of holders) {
      if (missing <= 0) return
      if (hasStalled(samples)) {
        this.evictions++
        missing -= bytes
        memory.client.evict()
      } else if (name !== 'responses' && !memory.accounts[name].isSmall) memory.client.finishPolls()
    }
  }
}

function hasStalled(samples: readonly (readonly Transfer[])[]): boolean {
  return (samples.at(-1) ?? []).some((last, direction) => {
    const isReader = last.isBuffered === true && last.doneBytes > KERNEL_BUFFER_BYTES
    const checks = isReader ? READER_STALL_CHECKS : STALL_CHECKS
    const recent = samples.slice(-checks).map((sample) => sample[direction] as Transfer)
    if (recent.length < checks || recent.some(({ pendingBytes }) => pendingBytes === 0))
      return false
    const first = recent[0] as Transfer
    const moved = last.doneBytes - first.doneBytes
    return (
      moved * CLIENT_TRANSFER_MS_MAX < first.pendingBytes * (checks - 1) * STALLED_CLIENT_CHECK_MS
    )
  })
}
