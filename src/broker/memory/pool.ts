// A number of bytes that clients share. Each client has an account, and each use is a charge to it.
//
//   pool  [ main: 3/4, shared by fair queueing ][ reserve: 1/4, for accounts that hold little ]
//
// Waiters are served in the order of their virtual finish times, as in weighted fair queueing: a
// small charge passes large ones, and a large one does not starve. A charge that is larger than the
// main part is granted when that part is empty.

import { assert } from '../../base/assert.ts'

const RESERVE_SHARE = 1 / 4
/** An account that holds at most this much is served from the reserve. */
const SMALL_ACCOUNT_BYTES = 256 * 1024

interface Waiter {
  readonly charge: Charge
  readonly bytes: number
  readonly finishAt: number
  resolve(isGranted: boolean): void
}

export class MemoryPool {
  readonly bytesMax: number
  private readonly mainMax: number
  private mainBytes = 0
  private reserveBytes = 0
  /** By `finishAt`. The limits on requests in flight bound it. */
  private readonly waiters: Waiter[] = []
  /** The waiters that the reserve could serve if it had room, in arrival order. */
  private readonly smallWaiters = new Set<Waiter>()
  private virtualTime = 0
  private readonly onExhausted: () => void

  constructor(bytesMax: number, onExhausted: () => void) {
    this.bytesMax = bytesMax
    this.mainMax = Math.floor(bytesMax * (1 - RESERVE_SHARE))
    this.onExhausted = onExhausted
  }

  get bytes(): number {
    return this.mainBytes + this.reserveBytes
  }

  get waiting(): number {
    return this.waiters.length
  }

  get isReserveExhausted(): boolean {
    return this.smallWaiters.size > 0
  }

  /** The bytes that a large charge could get now. */
  get freeBytes(): number {
    return this.waiters.length > 0 ? 0 : Math.max(0, this.mainMax - this.mainBytes)
  }

  get isOverLimit(): boolean {
    return this.mainBytes > this.mainMax
  }

  /** The bytes that must be released to serve all waiters within the limit. */
  get shortfall(): number {
    return this.waiters.reduce((sum, { bytes }) => sum + bytes, this.mainBytes - this.mainMax)
  }

  hasRoom(account: MemoryAccount, bytes: number): boolean {
    return (
      this.fitsReserve(account, account.bytes + bytes) ||
      (this.waiters.length === 0 && this.fitsMain(account, bytes))
    )
  }

  /** Changes what an account holds, whether or not there is room. */
  adjust(account: MemoryAccount, bytes: number): void {
    this.move(account, bytes)
    if (bytes < 0) this.grant()
    else if (this.isOverLimit) this.onExhausted()
  }

  enqueue(charge: Charge, bytes: number, resolve: Waiter['resolve']): void {
    const { account } = charge
    const finishAt = Math.max(this.virtualTime, account.finishAt) + bytes
    account.finishAt = finishAt
    const at = this.waiters.findLastIndex((waiter) => waiter.finishAt <= finishAt) + 1
    const waiter = { charge, bytes, finishAt, resolve }
    this.waiters.splice(at, 0, waiter)
    if (this.isSmall(waiter)) this.smallWaiters.add(waiter)
    this.grant()
    if (this.waiters.length > 0) this.onExhausted()
  }

  cancel(charge: Charge): void {
    const waiter = this.waiters.find((each) => each.charge === charge)
    if (waiter !== undefined) this.endWait(waiter, false)
    this.grant()
  }

  private isSmall({ charge, bytes }: Waiter): boolean {
    const total = charge.account.bytes + bytes
    return total <= Math.min(SMALL_ACCOUNT_BYTES, this.bytesMax - this.mainMax)
  }

  private endWait(waiter: Waiter, isGranted: boolean): void {
    this.waiters.splice(this.waiters.indexOf(waiter), 1)
    this.smallWaiters.delete(waiter)
    if (isGranted) this.move(waiter.charge.account, waiter.bytes)
    waiter.resolve(isGranted)
  }

  private fitsReserve({ isSmall, bytes }: MemoryAccount, total: number): boolean {
    const others = this.reserveBytes - (isSmall ? bytes : 0)
    return total <= SMALL_ACCOUNT_BYTES && others + total <= this.bytesMax - this.mainMax
  }

  private fitsMain(account: MemoryAccount, bytes: number): boolean {
    const moved = account.isSmall ? account.bytes : 0
    return this.mainBytes === 0 || this.mainBytes + moved + bytes <= this.mainMax
  }

  private move(account: MemoryAccount, bytes: number): void {
    const total = account.bytes + bytes
    assert(total >= 0, 'an account cannot release more than it holds')
    const isSmall = this.fitsReserve(account, total)
    if (account.isSmall) this.reserveBytes -= account.bytes
    else this.mainBytes -= account.bytes
    if (isSmall) this.reserveBytes += total
    else this.mainBytes += total
    account.isSmall = isSmall
    account.bytes = total
  }

  private grant(): void {
    if (this.waiters.length === 0) return
    for (const waiter of this.smallWaiters) {
      const { account } = waiter.charge
      if (!this.isSmall(waiter)) this.smallWaiters.delete(waiter)
      else if (this.fitsReserve(account, account.bytes + waiter.bytes)) {
        // It has not used its share of the main part.
        account.finishAt -= waiter.bytes
        this.endWait(waiter, true)
      } else break
    }
    for (let next = this.waiters[0]; next !== undefined; next = this.waiters[0]) {
      const { charge, bytes } = next
      const { account } = charge
      if (!this.fitsReserve(account, account.bytes + bytes) && !this.fitsMain(account, bytes))
        return
      this.virtualTime += bytes / this.waiters.length
      if (this.waiters.length === 1) this.virtualTime = Math.max(this.virtualTime, next.finishAt)
      this.endWait(next, true)
    }
  }
}

/** One client's use of one pool. */
export class MemoryAccount {
  readonly pool: MemoryPool
  bytes = 0
  /** Whether `bytes` count towards the reserve. */
  isSmall = true
  finishAt = 0
  /** No more waits are granted. Charges keep what they hold until they are released. */
  isClosed = false
  readonly waiting = new Set<Charge>()

  constructor(pool: MemoryPool) {
    this.pool = pool
  }

  close(): void {
    this.isClosed = true
    for (const charge of this.waiting) this.pool.cancel(charge)
  }
}

/** The memory of one request, or of one queue. Its owner must release it. */
export class Charge {
  readonly account: MemoryAccount
  bytes = 0
  private isClosed = false

  constructor(account: MemoryAccount) {
    this.account = account
  }

  tryAdd(bytes: number): boolean {
    if (!this.account.pool.hasRoom(this.account, bytes)) return false
    this.set(this.bytes + bytes)
    return true
  }

  /** Grows to `bytes` unless it is that large already. Returns false if there is no room. */
  tryCover(bytes: number): boolean {
    return bytes <= this.bytes || this.tryAdd(bytes - this.bytes)
  }

  /**
   * Resolves with false if the charge is released or the client disconnects first. What the charge
   * holds meanwhile must be released without waiting for this pool, or clients could deadlock.
   */
  add(bytes: number): Promise<boolean> {
    const { account } = this
    assert(!account.waiting.has(this), 'a charge waits for one amount at a time')
    if (account.isClosed) return Promise.resolve(false)
    if (this.tryAdd(bytes)) return Promise.resolve(true)
    return new Promise((resolve) => {
      account.waiting.add(this)
      account.pool.enqueue(this, bytes, (isGranted) => {
        account.waiting.delete(this)
        if (isGranted) this.bytes += bytes
        resolve(isGranted)
      })
    })
  }

  /** Shrinks, or accounts for memory that is allocated already. */
  set(bytes: number): void {
    const change = bytes - this.bytes
    if (change === 0 || this.isClosed) return
    this.bytes = bytes
    this.account.pool.adjust(this.account, change)
  }

  cancelWait(): void {
    if (this.account.waiting.has(this)) this.account.pool.cancel(this)
  }

  release(): void {
    this.cancelWait()
    this.set(0)
  }

  /** Releases the charge and ignores later changes. */
  close(): void {
    this.release()
    this.isClosed = true
  }
}
