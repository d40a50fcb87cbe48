// The calls from the broker that runs a recovery to the survivors.

import { concatBytes } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { NODE_ROLE, OFFSETS } from '../../core/metadata/fields.ts'
import { COPY_KINDS } from '../../core/metadata/recovery/shard-plan.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY } from '../../wire/data/messages.ts'
import { readOrphans } from '../../wire/native/recovery.ts'
import { MEMBERS } from '../../wire/peer/entry.ts'
import { decodeBody, encodeBody, type PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { SURVIVOR_CALL_MS } from './timings.ts'

const PART_BYTES = 1024 * 1024
const COPY = { shard: s.u32, kind: s.choice(COPY_KINDS) }

export const SURVEY = {
  name: 'recovery.survey',
  request: s.empty,
  response: s.struct({
    /** The recovery that the broker has last prepared for in this boot. */
    run: s.text,
    level: s.u16,
    voters: s.u8,
    brokers: s.list(
      s.struct({ nodeId: NODE_ID, nodeNumber: s.u32, name: s.text, role: NODE_ROLE }),
    ),
    /** The peers that it has not declared dead. */
    alive: s.list(NODE_ID),
    copies: s.list(
      s.struct({
        ...COPY,
        term: s.u53,
        index: s.u53,
        members: MEMBERS,
        knownTerm: s.u53,
        holdsLease: s.bool,
      }),
    ),
    orphans: s.list(KEY),
  }),
}
export type Survey = s.ValueOf<typeof SURVEY.response>

export const PREPARE = {
  name: 'recovery.prepare',
  request: s.struct({ run: s.text, lost: s.list(NODE_ID) }),
  response: s.empty,
}

/** `state` is a metadata snapshot. A view also has the hashes that it covers. */
export const READ_COPY = {
  name: 'recovery.readCopy',
  request: s.struct(COPY),
  response: s.struct({ state: s.blob, hashes: s.list(s.u32) }),
}

export const HOLDINGS = {
  name: 'recovery.holdings',
  request: s.empty,
  response: s.list(
    s.struct({
      key: KEY,
      hasLog: s.bool,
      end: s.u53,
      highWatermark: s.u53,
      isSealed: s.bool,
      isDamaged: s.bool,
      states: s.list(s.text),
      tails: s.list(s.text),
    }),
  ),
}

export const EXTENT = {
  name: 'recovery.extent',
  request: s.struct({ key: KEY, isWhole: s.bool }),
  response: s.optional(s.struct({ lowest: s.u32, highest: s.u32, offset: s.u53 })),
}

export const CONTACT = s.struct({
  timeMs: s.u53,
  applied: s.list(s.struct({ term: s.u53, index: s.u53 })),
})

export const LAST_CONTACT = {
  name: 'recovery.lastContact',
  request: s.empty,
  response: s.optional(CONTACT),
}

/** The metadata of an open segment, sent to a replica because it may lack its own copy. */
const OPEN_COPY = s.struct({
  key: KEY,
  topic: s.struct({
    name: s.text,
    policy: s.struct({ producerIdExpiryMs: s.omittable(s.optional(s.i64)) }),
  }),
  firstPartition: s.u32,
  firstOffsets: OFFSETS,
  token: s.text,
})
export type OpenCopy = s.ValueOf<typeof OPEN_COPY>

/** Absent if the copy is unusable. */
const COPY_END = s.optional(
  s.struct({ endEntry: s.u53, endOffsets: OFFSETS, token: s.text, stateDigest: s.text }),
)

export const MEASURE_COPY = { name: 'recovery.measureCopy', request: OPEN_COPY, response: COPY_END }

export const END_COPY = {
  name: 'recovery.endCopy',
  request: s.struct({
    copy: OPEN_COPY,
    gap: s.struct({ successor: s.u53, usedOffset: s.u53, length: s.u53 }),
  }),
  response: COPY_END,
}

export const ADD_ORPHANS = { name: 'recovery.addOrphans', request: s.list(KEY), response: s.empty }

export const READ_ORPHANS = {
  name: 'recovery.readOrphans',
  request: readOrphans.request,
  response: readOrphans.response,
}

export const RELEASE = { name: 'recovery.release', request: s.empty, response: s.empty }

function inParts<Q>({
  name,
  request,
}: Pick<PeerMethod<Q, unknown>, 'name' | 'request'>): PeerMethod<
  { query: Q; offset: number },
  { bytes: Uint8Array; total: number }
> {
  return {
    name,
    request: s.struct({ query: request, offset: s.u53 }) as s.Schema<{ query: Q; offset: number }>,
    response: s.struct({ bytes: s.blobCopy, total: s.u53 }),
  }
}

/** For responses that may exceed the size of a call. A broker fetches one at a time from each peer. */
export function serveInParts<Q, R>(
  calls: PeerCalls,
  method: PeerMethod<Q, R>,
  handler: (request: Q) => R | Promise<R>,
): void {
  const unsent = new Map<NodeId, Uint8Array>()
  calls.register(inParts(method), async ({ query, offset }, { from }) => {
    const whole =
      offset === 0 ? encodeBody(method.response, await handler(query)) : unsent.get(from)
    if (whole === undefined) throw new EastGuardError('NOT_READY', 'the broker has restarted')
    if (offset + PART_BYTES < whole.length) unsent.set(from, whole)
    else unsent.delete(from)
    return { bytes: whole.subarray(offset, offset + PART_BYTES), total: whole.length }
  })
}

export async function callInParts<Q, R>(
  calls: PeerCalls,
  to: NodeId,
  method: PeerMethod<Q, R>,
  query: NoInfer<Q>,
): Promise<R> {
  const parts: Uint8Array[] = []
  for (let offset = 0; ; offset += PART_BYTES) {
    const { bytes, total } = await calls.call(
      to,
      inParts(method),
      { query, offset },
      SURVIVOR_CALL_MS,
    )
    parts.push(bytes)
    if (offset + PART_BYTES >= total) return decodeBody(method.response, concatBytes(parts))
  }
}
