// Commits and reads the progress of `run`. Below feature level 4, only the offsets are committed.

import { EMPTY, utf8 } from '../../base/bytes.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Deadline } from '../../base/timing.ts'
import type {
  ClaimRequest,
  ClaimResult,
  CommitRequest,
  TopicPartition,
} from '../../model/group/offsets.ts'
import type { Progress, RecordRequest } from '../../model/group/progress.ts'
import {
  decodeProgress,
  type EncodedProgress,
  encodeProgress,
  errorBytesPerPartition,
  GROUP_ERRORS_BYTES_MAX,
  withErrorsUpTo,
} from '../../model/group/progress-codec.ts'
import type {
  DescribedProgress,
  FetchedProgress,
  ProgressQuery,
} from '../../model/group/progress-messages.ts'
import { MIB } from '../../model/topic/policy.ts'
import * as wire from '../../wire/native/groups.ts'
import type { HelloResponse } from '../../wire/native/hello.ts'
import type { Message } from '../../wire/native/message.ts'
import type { Cluster } from '../network/cluster.ts'
import { claimOffsets, commitOffsets } from './committed.ts'

/** Progress that the brokers ignore as a delayed retry counts as stored, as its offset does. */
export type ProgressOutcome = 'stored' | 'refused' | 'unsupported'

export interface StoredProgress {
  readonly progress?: Progress | undefined
  readonly requests: readonly RecordRequest[]
  /** Set if the brokers store the fields that need feature level 5. */
  readonly storesDetails?: true
}

export interface Claimed {
  readonly claim: ClaimResult
  /** One item for each partition, in order. Undefined below feature level 4. */
  readonly stored?: readonly StoredProgress[] | undefined
}

interface Committed {
  /** One for each offset. */
  readonly outcomes: readonly ProgressOutcome[]
  /** By how much the group's keys and records may still grow, if the brokers say so. */
  readonly freeBytes?: number | undefined
}

interface CommitWithProgress extends CommitRequest {
  readonly offsets: readonly (CommitRequest['offsets'][number] & { readonly progress: Progress })[]
}

/** The lowest `max_frame_bytes`, less the header and the group. A larger frame closes the connection. */
const COMMIT_BYTES_MAX = 2 * MIB - 4096
/** An offset without its metadata, and the length of its progress. */
const OFFSET_BYTES = 42
/** An upgrade replaces the connection, but the refusal may have come from a redirect to another. */
const OLD_BROKER_MS = 10_000

/** Until when a connection is taken to lead to a broker of release 0.3.0 or earlier. */
const oldBrokers = new WeakMap<HelloResponse, number>()

export async function claimProgress(
  cluster: Cluster,
  request: ClaimRequest,
  deadline: Deadline,
): Promise<Claimed> {
  const what = `claiming partitions in group '${request.group}'`
  await cluster.checkSeeds(what, deadline)
  const response = await cluster.call(what, wire.claimProgress, request, deadline).catch(ifUnknown)
  if (response?.claimed === undefined) {
    const claim = await claimOffsets(cluster, request, deadline)
    return { claim, stored: await fetchProgress(cluster, request, deadline) }
  }
  const { claim, partitions } = response.claimed
  return { claim, stored: partitions.map((each) => ({ storesDetails: true, ...decoded(each) })) }
}

/** All partitions of the group that have progress. Empty below feature level 4. */
export async function fetchGroupProgress(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<DescribedProgress> {
  const what = `describing the progress of group '${group}'`
  for (const message of [wire.describeProgressDetails, wire.describeProgress]) {
    const response = await cluster.call(what, message, { group }, deadline).catch(ifUnknown)
    if (response !== undefined) return response.partitions
  }
  return []
}

/** One item for each partition, in order. Undefined below feature level 4. */
export async function fetchProgress(
  cluster: Cluster,
  query: ProgressQuery,
  deadline: Deadline,
): Promise<readonly StoredProgress[] | undefined> {
  const what = `fetching the progress of group '${query.group}'`
  const found = await callIfKnown(cluster, what, wire.fetchProgress, query, deadline)
  if (found?.isSupported !== true) return undefined
  return found.partitions.map(decoded)
}

function decoded({ progress, requests }: FetchedProgress['partitions'][number]): StoredProgress {
  return { progress: decodeProgress(progress)?.progress, requests }
}

/** Commits the offsets whatever becomes of their progress. */
export async function commitProgress(
  cluster: Cluster,
  request: CommitWithProgress,
  deadline: Deadline,
): Promise<Committed> {
  const what = `committing offsets of group '${request.group}'`
  const commit = usesOldBroker(cluster)
    ? undefined
    : { progress: encodeWithinFrame(request), ...request }
  const result = commit && (await callIfKnown(cluster, what, wire.commitProgress, commit, deadline))
  if (result === undefined) await commitOffsets(cluster, request, deadline)
  if (result?.isSupported !== true) return { outcomes: request.offsets.map(() => 'unsupported') }
  const refused = new Set(result.refused)
  const outcomes = request.offsets.map((_, i) => (refused.has(i) ? 'refused' : 'stored'))
  return { outcomes, freeBytes: result.freeBytes }
}

/** In id order. Empty below feature level 4, and for an unknown group. */
export async function fetchRecordRequests(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<readonly (TopicPartition & RecordRequest)[]> {
  if (usesOldBroker(cluster)) return []
  const what = `fetching the requests for records of group '${group}'`
  const found = await callIfKnown(cluster, what, wire.fetchRecordRequests, { group }, deadline)
  return found?.requests ?? []
}

/** Error texts get the room that the rest leaves. Progress that does not fit is left empty. */
function encodeWithinFrame({ offsets }: CommitWithProgress): readonly Uint8Array[] {
  let room = COMMIT_BYTES_MAX
  for (const { metadata } of offsets)
    room -= OFFSET_BYTES + (metadata === '' ? 0 : utf8(metadata).length)
  if (room <= 0) return []
  const fitting = offsets.map(({ progress }) => {
    const encoded = encodeIfValid(progress)
    if (encoded === undefined || encoded.errorsAt > room) return undefined
    room -= encoded.errorsAt
    return encoded
  })
  room = Math.min(room, GROUP_ERRORS_BYTES_MAX)
  return fitting.map((encoded) => {
    if (encoded === undefined) return EMPTY
    const bytes = withErrorsUpTo(encoded, Math.min(room, errorBytesPerPartition(offsets.length)))
    room -= bytes.length - encoded.errorsAt
    return bytes
  })
}

function encodeIfValid(progress: Progress): EncodedProgress | undefined {
  try {
    return encodeProgress(progress)
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/** Undefined if the broker does not know the operation. */
async function callIfKnown<Request, Response>(
  cluster: Cluster,
  what: string,
  message: Message<Request, Response>,
  request: Request,
  deadline: Deadline,
): Promise<Response | undefined> {
  const response = await cluster.call(what, message, request, deadline).catch(ifUnknown)
  const hello = currentHello(cluster)
  if (hello === undefined) return response
  if (response !== undefined) oldBrokers.delete(hello)
  else oldBrokers.set(hello, cluster.ports.clock.monotonic() + OLD_BROKER_MS)
  return response
}

function ifUnknown(error: unknown): undefined {
  if (!hasCode(error, 'UNKNOWN_OPERATION')) throw error
}

function usesOldBroker(cluster: Cluster): boolean {
  const hello = currentHello(cluster)
  const untilMs = hello && oldBrokers.get(hello)
  return untilMs !== undefined && cluster.ports.clock.monotonic() < untilMs
}

function currentHello(cluster: Cluster): HelloResponse | undefined {
  const connection = cluster.connectionFor(wire.commitProgress.operation, undefined)
  return connection.ready ? connection.hello : undefined
}
