// Admission control for segment file reads. Reads share a broker-wide memory budget, with a limit
// per client. Clients are served round-robin, one read each, so neither small nor large reads
// starve.
//
//   run ──> queued ── client's turn, budget available ──> reading ──> budget released
//
// A client that is not draining its responses is skipped, which bounds the memory it can occupy.

import { assert } from '../../base/assert.ts'
import { disconnected } from '../memory/client-memory.ts'

/** Limit on bytes being read for one client. A single read may exceed it. */
const CLIENT_BYTES_MAX: number = 8 * 1024 * 1024

/** A queued read. */
interface QueuedRead {
  readonly bytes: number
  readonly start: () => void
}

/** The read accounting of one connection or internal caller. */
export interface ReadAccount {
  /** Queued reads in arrival order, keyed by the reader that can cancel them. */
  readonly waiting: Map<object, QueuedRead>
  bytes: number
  paused: boolean
  /** The client has disconnected. Its queued reads fail instead of running. */
  closed: boolean
  /** Set while the client's next catch-up read has to wait. See catch-up.ts. */
  turn: Promise<void> | undefined
  /** The monotonic time at which the wait for `turn` ends at the latest. */
  dueMs: number
}

/** `paused`: the client is not reading its responses. */
export type ReadState = 'open' | 'paused' | 'closed'

export function newReadAccount(): ReadAccount {
  return {
    waiting: new Map(),
    bytes: 0,
    paused: false,
    closed: false,
    turn: undefined,
    dueMs: -Infinity,
  }
}

export class FileReads {
  private readonly bytesMax: number
  /** Clients that wait only for the broker-wide budget, in round-robin order. */
  private readonly ready = new Set<ReadAccount>()
  /** Bytes reserved by reads in flight. */
  bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /**
   * Queues a read; at most one per `reader`. The promise never settles if the read is cancelled.
   */
  async run<T>(
    account: ReadAccount,
    reader: object,
    bytes: number,
    read: () => Promise<T>,
  ): Promise<T> {
    await new Promise<void>((start) => {
      account.waiting.set(reader, { bytes, start })
      this.dispatch(account)
    })
    try {
      if (account.closed) throw disconnected()
      return await read()
    } finally {
      this.bytes -= bytes
      account.bytes -= bytes
      this.dispatch(account)
    }
  }

  cancel(account: ReadAccount, reader: object): void {
    if (account.waiting.delete(reader)) this.dispatch(account)
  }

  setState(account: ReadAccount, state: ReadState): void {
    account.paused = state === 'paused'
    account.closed = state === 'closed'
    this.dispatch(account)
  }

  /** Updates the client's eligibility and starts the reads that fit the budget. */
  private dispatch(changed: ReadAccount): void {
    if (nextOf(changed) === undefined) this.ready.delete(changed)
    else this.ready.add(changed)
    for (const account of this.ready) {
      const next = nextOf(account)
      assert(
        next !== undefined,
        'a client that waits for the read budget has a read that may start',
      )
      const [reader, { bytes, start }] = next
      if (this.bytes > 0 && this.bytes + bytes > this.bytesMax) return
      account.waiting.delete(reader)
      account.bytes += bytes
      this.bytes += bytes
      // Move the client to the back of the queue.
      this.ready.delete(account)
      if (nextOf(account) !== undefined) this.ready.add(account)
      start()
    }
  }
}

function nextOf({ waiting, bytes, paused }: ReadAccount): [object, QueuedRead] | undefined {
  if (paused) return undefined
  for (const next of waiting) {
    return bytes === 0 || bytes + next[1].bytes <= CLIENT_BYTES_MAX ? next : undefined
  }
  return undefined
}
