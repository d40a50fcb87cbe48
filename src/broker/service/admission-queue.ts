// The batches that wait for a check before their append. Those with the same key leave in the
// order of their arrival, whichever check ends first.

import type { ErrorCode } from '../../base/errors.ts'
import { MIB } from '../../model/topic/policy.ts'

/** Each kind of check has this limit to itself, so that a slow coordinator refuses only transactions. */
const QUEUED_BYTES_MAX = 64 * MIB

type Kind = 'records' | 'transaction'

/** `overheadBytes` is the memory of a waiting batch, apart from its own bytes. */
const KINDS: Readonly<Record<Kind, { readonly overheadBytes: number; readonly waitsFor: string }>> =
  {
    records: { overheadBytes: 512, waitsFor: "a check of their topic's record rules" },
    transaction: { overheadBytes: 1024, waitsFor: 'their transaction coordinators' },
  }

export interface Refusal {
  readonly code: ErrorCode
  readonly message: string
}

/** It resolves with undefined if the batch may be appended, and it never rejects. */
type Check = Promise<Refusal | undefined>

export class AdmissionQueue {
  private readonly commit: () => void
  /** The last waiting batch of each key. */
  private readonly tails = new Map<string, Check>()
  private readonly queuedBytes: Record<Kind, number> = { records: 0, transaction: 0 }

  /** `commit` starts a group commit, because the request that brought a batch has ended its own. */
  constructor(commit: () => void) {
    this.commit = commit
  }

  get isEmpty(): boolean {
    return this.tails.size === 0
  }

  /** The check of the last batch that waits under this key. */
  lastOf(key: string): Check | undefined {
    return this.tails.get(key)
  }

  /** The refusal for a further batch, if the queue has no room for its kind of check. */
  overflowOf(kind: Kind): Refusal | undefined {
    if (this.queuedBytes[kind] < QUEUED_BYTES_MAX) return undefined
    const message = `${QUEUED_BYTES_MAX / MIB} MiB of batches are already waiting on this broker for ${KINDS[kind].waitsFor}; send the batch again later`
    return { code: 'TOO_MANY_REQUESTS', message }
  }

  add(
    kind: Kind,
    key: string,
    batch: Uint8Array,
    check: Check,
    done: (refusal: Refusal | undefined) => void,
  ): void {
    const bytes = batch.length + KINDS[kind].overheadBytes
    this.queuedBytes[kind] += bytes
    const tail = Promise.all([check, this.tails.get(key)]).then(([refusal]) => {
      this.queuedBytes[kind] -= bytes
      if (this.tails.get(key) === tail) this.tails.delete(key)
      done(refusal)
      this.commit()
      return refusal
    })
    this.tails.set(key, tail)
  }
}
