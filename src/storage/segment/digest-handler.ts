// The program of the digest thread. It holds one running hash for each segment that it is sent.

import type { SegmentRef } from '../../model/segment/entry.ts'
import type { WorkerHandler } from '../../ports/worker.ts'
import { EntryDigest } from './digest.ts'
import { digestInput } from './digest-input.ts'

interface AddRequest {
  readonly kind: 'add'
  readonly id: number
  readonly ref: SegmentRef
  /** Envelopes, each followed by its batch, in any order. Only the entries [from, end) count. */
  readonly bytes: Uint8Array
  readonly from: number
  readonly end: number
}

/** The next bytes of the digest's input. */
interface InputRequest extends Pick<AddRequest, 'id' | 'ref' | 'bytes'> {
  readonly kind: 'input'
}

/** `finish` frees the hash, and is answered with the digest. */
export type DigestRequest =
  | AddRequest
  | InputRequest
  | { readonly kind: 'finish'; readonly id: number }
export type DigestResponse = string | undefined

export function digestHandler(): WorkerHandler<DigestRequest, DigestResponse> {
  const digests = new Map<number, EntryDigest>()
  return async (request) => {
    const { id } = request
    if (request.kind === 'finish') {
      const hex = digests.get(id)?.hex()
      digests.delete(id)
      return hex
    }
    const digest = digests.get(id) ?? new EntryDigest(request.ref)
    digests.set(id, digest)
    if (request.kind === 'input') digest.addInput(request.bytes)
    else
      for (const part of digestInput(request.bytes, request.from, request.end))
        digest.addInput(part)
    return undefined
  }
}
