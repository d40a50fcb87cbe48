// The memory of one client connection: an account in each pool, and its unsent responses.

import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { POOL_NAMES, type PoolName } from '../../model/memory-limits.ts'
import { Charge, MemoryAccount, type MemoryPool } from './pool.ts'
import type { TurnScheduler, Weight } from './turn-scheduler.ts'

/** With fewer unsent bytes, a client may send requests even if the pool is over its limit. */
const BACKED_UP_BYTES = 16 * 1024
/** After a response of this size, the client's next one is built after those of other clients. */
const HEAVY_RESPONSE_BYTES = 64 * 1024
const HEAVY_REQUEST_BYTES = 4 * 1024 * 1024
const LARGE_SHARE = 1 / 3
const QUERIES_PER_CLIENT = 2

/** One direction of a connection. */
export interface Transfer {
  /** The bytes that the broker is waiting for the client to send or to read. */
  readonly pendingBytes: number
  readonly doneBytes: number
  /** `doneBytes` includes the kernel's send buffer, and grows in steps of up to megabytes. */
  readonly isBuffered?: boolean
}

/** The calls with which the budget reclaims a connection's memory. */
export interface MemoryClient {
  transfers(): readonly Transfer[]
  /** Answers the requests that are waiting for an event. */
  finishPolls(): void
  /** Disconnects the client, which is too slow to keep memory that others wait for. */
  evict(): void
}

/**
 * How a response that describes the broker's state is built. `encode` only computes. `query` may
 * also wait for other brokers. `status` is a query that never waits for a leader or a quorum. It has
 * its own queue, so that an operator can see the state of a broker during an outage.
 */
export type BuildKind = 'encode' | 'query' | 'status'

export interface SharedMemory {
  readonly pools: Readonly<Record<PoolName, MemoryPool>>
  readonly schedulers: Readonly<Record<BuildKind | 'request', TurnScheduler>>
  onClosed(memory: ClientMemory): void
}

export class ClientMemory {
  readonly client: MemoryClient
  readonly accounts: Readonly<Record<PoolName, MemoryAccount>>
  isClosed = false
  private readonly shared: SharedMemory
  private readonly lasting: Charge[] = []
  private readonly unsent: Charge
  private readonly unsentBytesMax: number
  private readonly builds = {
    encode: new PrioritySemaphore(1),
    query: new PrioritySemaphore(QUERIES_PER_CLIENT),
    status: new PrioritySemaphore(1),
  }
  private weight: Weight = 'light'
  private onWritable: (() => void)[] = []

  constructor(shared: SharedMemory, client: MemoryClient, unsentBytesMax: number) {
    this.shared = shared
    this.client = client
    this.unsentBytesMax = unsentBytesMax
    const accounts = POOL_NAMES.map((name) => [name, new MemoryAccount(shared.pools[name])])
    this.accounts = Object.fromEntries(accounts) as Record<PoolName, MemoryAccount>
    this.unsent = this.lastingCharge('responses')
  }

  /** An empty charge. */
  charge(pool: PoolName): Charge {
    return new Charge(this.accounts[pool])
  }

  /** The pool for a decoded request of this size. */
  poolFor(decodedBytes: number, isPoll: boolean = false): PoolName {
    const usual = isPoll ? 'polls' : 'decoded'
    const fillsPool = decodedBytes > LARGE_SHARE * this.shared.pools[usual].bytesMax
    return fillsPool && isHeavy(decodedBytes) ? 'large' : usual
  }

  /** An empty charge that `close` releases. It does not grow afterwards. */
  lastingCharge(pool: PoolName): Charge {
    const charge = this.charge(pool)
    if (this.isClosed) charge.close()
    else this.lasting.push(charge)
    return charge
  }

  /** Call with the connection's queued bytes before releasing the charge of a written response. */
  setUnsent(bytes: number): void {
    this.unsent.set(bytes)
    if (bytes < this.unsentBytesMax) this.resumeBuilds()
  }

  /** Whether this event loop turn may start more of the requests that clients have pipelined. */
  get hasTimeLeft(): boolean {
    return this.shared.schedulers.request.hasTimeLeft()
  }

  /** Runs `start` when it is this client's turn. `decodedBytes` is the size of what it starts. */
  async inTurn<T>(decodedBytes: number, start: () => T | Promise<T>): Promise<T> {
    const weight = isHeavy(decodedBytes) ? 'heavy' : 'light'
    // Wrapped, so that a promise that `start` returns does not hold up the next client.
    const { result } = await this.shared.schedulers.request.run(weight, () => ({ result: start() }))
    return await result
  }

  /** Whether the client must read responses before it may cause more. */
  get isBackedUp(): boolean {
    const { pool, isSmall } = this.accounts.responses
    return pool.isOverLimit && !isSmall && this.unsent.bytes > BACKED_UP_BYTES
  }

  /**
   * Builds a response whose size is not known beforehand, and covers it with `charge`. If there is
   * no room, the response is dropped and built again once there is, so `build` must be repeatable.
   * Rejects with ABORTED if the client disconnects.
   */
  buildResponse<T extends Uint8Array | readonly Uint8Array[]>(
    kind: BuildKind,
    charge: Charge,
    build: () => T | Promise<T>,
  ): Promise<T> {
    const attempt = async (): Promise<T | number> => {
      if (this.isClosed) throw disconnected()
      const response = await build()
      if (this.isClosed) throw disconnected()
      const bytes = sizeOf(response)
      this.weight = bytes < HEAVY_RESPONSE_BYTES ? 'light' : 'heavy'
      // A response that has grown a little since the last attempt would otherwise wait again.
      if (bytes <= 2 * charge.bytes) charge.set(bytes)
      return charge.tryCover(bytes) ? response : bytes
    }
    return this.builds[kind].run(async () => {
      while (this.unsent.bytes >= this.unsentBytesMax)
        await new Promise<void>((resolve) => this.onWritable.push(resolve))
      for (;;) {
        const result = await this.shared.schedulers[kind].run(this.weight, attempt)
        if (typeof result !== 'number') return result
        charge.release()
        if (!(await charge.add(result))) throw disconnected()
      }
    })
  }

  /** Ends all waits. Requests that are still running release their own charges. */
  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    for (const name of POOL_NAMES) this.accounts[name].close()
    for (const charge of this.lasting) charge.close()
    this.resumeBuilds()
    this.shared.onClosed(this)
  }

  private resumeBuilds(): void {
    if (this.onWritable.length === 0) return
    for (const resume of this.onWritable.splice(0)) resume()
  }
}

/** A heavy request starts only in its turn, even if there is memory for it. */
export function isHeavy(decodedBytes: number): boolean {
  return decodedBytes >= HEAVY_REQUEST_BYTES
}

export function disconnected(): EastGuardError {
  return new EastGuardError('ABORTED', 'the client disconnected')
}

function sizeOf(response: Uint8Array | readonly Uint8Array[]): number {
  if (response instanceof Uint8Array) return response.length
  return response.reduce((sum, part) => sum + part.length, 0)
}
