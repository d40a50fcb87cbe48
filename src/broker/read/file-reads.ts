// Admission control for segment file reads. Reads share a broker-wide memory budget, with a limit
// per client. Clients are served round-robin, one read each, so neither small nor large reads
// starve.
//
//   run ──> queued ── client's turn, budget available ──> reading ──> budget released
//
// A client that is not draining its responses is skipped, which bounds the memory it can occupy.

/** Limit on bytes being read for all clients. Also stated in the configuration reference. */
export const FILE_READS_BYTES_MAX: number = 64 * 1024 * 1024
/** Limit on bytes being read for one client. A single read may exceed it. */
const CLIENT_BYTES_MAX: number = 8 * 1024 * 1024

/** A queued read. */
interface QueuedRead {
  readonly bytes: number
  readonly go: () => void
}

/** The read accounting of one connection or internal caller. */
export interface ReadAccount {
  /** Queued reads in arrival order, keyed by the reader that can cancel them. */
  readonly waiting: Map<object, QueuedRead>
  bytes: number
  paused: boolean
}

export function newReadAccount(): ReadAccount {
  return { waiting: new Map(), bytes: 0, paused: false }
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
    client: ReadAccount,
    reader: object,
    bytes: number,
    read: () => Promise<T>,
  ): Promise<T> {
    await new Promise<void>((go) => {
      client.waiting.set(reader, { bytes, go })
      this.dispatch(client)
    })
    try {
      return await read()
    } finally {
      this.bytes -= bytes
      client.bytes -= bytes
      this.dispatch(client)
    }
  }

  cancel(client: ReadAccount, reader: object): void {
    if (client.waiting.delete(reader)) this.dispatch(client)
  }

  /** Pauses the client's reads while it is not draining its responses. */
  setPaused(client: ReadAccount, behind: boolean): void {
    client.paused = behind
    this.dispatch(client)
  }

  /** Updates the client's eligibility and starts the reads that fit the budget. */
  private dispatch(changed: ReadAccount): void {
    if (nextOf(changed) === undefined) this.ready.delete(changed)
    else this.ready.add(changed)
    for (const client of this.ready) {
      const next = nextOf(client)
      if (next === undefined) continue
      const [reader, { bytes, go }] = next
      if (this.bytes > 0 && this.bytes + bytes > this.bytesMax) return
      client.waiting.delete(reader)
      client.bytes += bytes
      this.bytes += bytes
      // Move the client to the back of the queue.
      this.ready.delete(client)
      if (nextOf(client) !== undefined) this.ready.add(client)
      go()
    }
  }
}

function nextOf({ waiting, bytes, paused: behind }: ReadAccount): [object, QueuedRead] | undefined {
  if (behind) return undefined
  for (const next of waiting) {
    return bytes === 0 || bytes + next[1].bytes <= CLIENT_BYTES_MAX ? next : undefined
  }
  return undefined
}
