// Commits and reads the progress of `run`.

import { EMPTY, utf8 } from '../../base/bytes.ts'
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
import type { Cluster } from '../network/cluster.ts'
import { oldClusterError } from '../network/old-brokers.ts'

/** Progress that the brokers ignore as a delayed retry counts as stored, as its offset does. */
export type ProgressOutcome = 'stored' | 'refused'

export interface StoredProgress {
  readonly progress?: Progress | undefined
  readonly requests: readonly RecordRequest[]
}

interface Claimed {
  readonly claim: ClaimResult
  /** One item for each partition, in order. */
  readonly stored: readonly StoredProgress[]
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

export async function claimProgress(
  cluster: Cluster,
  request: ClaimRequest,
  deadline: Deadline,
): Promise<Claimed> {
  const what = `claiming partitions in group '${request.group}'`
  await cluster.checkSeeds(what, deadline)
  const { claimed } = await cluster.call(what, wire.claimProgress, request, deadline)
  if (claimed === undefined) throw oldClusterError(what)
  return { claim: claimed.claim, stored: claimed.partitions.map(decoded) }
}

/** All partitions of the group that have progress. */
export async function fetchGroupProgress(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<DescribedProgress> {
  const what = `describing the progress of group '${group}'`
  return (await cluster.call(what, wire.describeProgressDetails, { group }, deadline)).partitions
}

/** One item for each partition, in order. */
export async function fetchProgress(
  cluster: Cluster,
  query: ProgressQuery,
  deadline: Deadline,
): Promise<readonly StoredProgress[]> {
  const what = `fetching the progress of group '${query.group}'`
  return (await cluster.call(what, wire.fetchProgress, query, deadline)).partitions.map(decoded)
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
  const commit = { progress: encodeWithinFrame(request), ...request }
  const result = await cluster.call(what, wire.commitProgress, commit, deadline)
  const refused = new Set(result.refused)
  const outcomes = request.offsets.map((_, i) => (refused.has(i) ? 'refused' : 'stored'))
  return { outcomes, freeBytes: result.freeBytes }
}

/** In id order. Empty for an unknown group. */
export async function fetchRecordRequests(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<readonly (TopicPartition & RecordRequest)[]> {
  const what = `fetching the requests for records of group '${group}'`
  return (await cluster.call(what, wire.fetchRecordRequests, { group }, deadline)).requests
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
