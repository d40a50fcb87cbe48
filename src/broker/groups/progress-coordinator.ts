// Serves the progress of `run` for the groups whose offsets partition this broker leads.

import { EMPTY } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { OffsetStore } from '../../core/offsets/offset-store.ts'
import { positionOf } from '../../core/offsets/rules.ts'
import { unknownGroup } from '../../model/group/errors.ts'
import { givenUpIn } from '../../model/group/given-up.ts'
import type { ClaimRequest, ClaimResult } from '../../model/group/offsets.ts'
import { decodeProgress, isDetailed } from '../../model/group/progress-codec.ts'
import type {
  ClaimedProgress,
  DescribedProgress,
  FetchedProgress,
  GroupRequests,
  NewRecordRequest,
  ProgressCommit,
  ProgressCommitResult,
  ProgressQuery,
} from '../../model/group/progress-messages.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { ByUser, OffsetCoordinator } from './offset-coordinator.ts'
import type { RecordAges } from './record-ages.ts'

/** With the largest commit, this fits in a record of the offsets log. */
const COMMIT_PROGRESS_BYTES_MAX = 4 * MIB

export class ProgressCoordinator {
  private readonly offsets: OffsetCoordinator
  private readonly ages: RecordAges

  constructor(offsets: OffsetCoordinator, ages: RecordAges) {
    this.ages = ages
    this.offsets = offsets
  }

  /** The claim of a member that does not use progress. */
  async claim(request: ByUser<ClaimRequest>): Promise<ClaimResult> {
    await this.discardBypassed(request)
    return this.offsets.claim(request)
  }

  async claimProgress(request: ByUser<ClaimRequest>): Promise<ClaimedProgress> {
    await this.discardBypassed(request)
    const claim = await this.offsets.claim(request, 'claimProgress')
    const partitions = await this.offsets.readLocal(request.group, (_state, store) =>
      progressOf(store, request),
    )
    return { claim, partitions }
  }

  /**
   * An owner that does not use progress repeats finished records. If its successor then skipped the
   * later ones, their keys would end on old records.
   */
  private async discardBypassed({ group, partitions: claimed }: ClaimRequest): Promise<void> {
    const partitions = await this.offsets.readLocal(group, (state, { progress }) =>
      claimed.filter((next) => {
        const previous = positionOf(state, next).epoch
        return (
          previous < next.epoch && previous > (progress.get(group, next)?.claimEpoch ?? Infinity)
        )
      }),
    )
    if (partitions.length > 0)
      await this.offsets.append({ type: 'discardProgress', group, partitions })
  }

  async commit(request: ByUser<ProgressCommit>): Promise<ProgressCommitResult> {
    const { progress: sent, ...commit } = request
    const { group, offsets } = commit
    let room = COMMIT_PROGRESS_BYTES_MAX
    const progress = sent.slice(0, offsets.length).map((bytes) => {
      if (bytes.length > room) return EMPTY
      room -= bytes.length
      return bytes
    })
    await this.offsets.checkOffsets(offsets)
    await this.offsets.append({ type: 'commitProgress', progress, ...commit })
    return this.offsets.readLocal(group, (state, store) => ({
      isSupported: true,
      refused: offsets.flatMap((each, i) => {
        const own = decodeProgress(progress[i] ?? EMPTY)?.progress
        const stored = store.progress.get(group, each)
        const isStored = own && stored?.epoch === own.epoch && stored.sequence >= own.sequence
        const isDelayed = positionOf(state, each).offset > each.offset
        return isStored || isDelayed ? [] : i
      }),
      ...(progress.some(isDetailed) && { freeBytes: store.progress.freeBytes(group) }),
    }))
  }

  fetch(query: ProgressQuery): Promise<FetchedProgress> {
    return this.offsets.read(query.group, (_state, store) => ({
      isSupported: true,
      partitions: progressOf(store, query),
    }))
  }

  async describe(group: string): Promise<DescribedProgress> {
    const entries = await this.offsets.read(group, (state, store) => {
      if (state === undefined) throw unknownGroup(group)
      return store.progress
        .entriesOf(group)
        .map((entry) => ({ offset: positionOf(state, entry).offset, ...entry }))
    })
    const topics = await this.offsets.topicsOf(entries)
    const ages = await this.ages.of(entries, topics)
    return entries.flatMap(({ topicId, partition, offset: committed, progress, requests }, i) => {
      const topic = topics.get(topicId)?.name
      if (topic === undefined) return []
      return {
        topicId,
        partition,
        topic,
        committed,
        ageMs: ages[i],
        hidesErrors: false,
        progress,
        requests,
      }
    })
  }

  requests(group: string): Promise<GroupRequests> {
    return this.offsets.read(group, (_state, store) => store.progress.requestsOf(group))
  }

  async addRequest(request: NewRecordRequest): Promise<void> {
    await this.offsets.checkPartitions([request])
    if (request.action === 'retry') await this.refuseIfGivenUp(request)
    await this.offsets.append({ type: 'request', ...request })
  }

  /** The log's `apply` cannot decide this, because replicas of the previous release accept the retry. */
  private async refuseIfGivenUp(request: NewRecordRequest): Promise<void> {
    const { group, partition, offset } = request
    const entry = await this.offsets.read(group, (_state, { progress }) =>
      progress.get(group, request),
    )
    if (entry === undefined) return
    const givenUp = (decodeProgress(entry.progress)?.progress.records ?? [])
      .filter((record) => record.offset <= offset && offset <= record.lastOffset)
      .map((record) => givenUpIn(record, entry.requests))
      .find((each) => each !== undefined)
    if (givenUp === undefined) return
    const message = `the record at offset ${givenUp} of partition ${partition} was given up, so group '${group}' will not try it again`
    throw new EastGuardError('RECORD_NOT_WAITING', message, {
      hint: 'send the record again if it is still needed; the rest of a batch is retried without a request',
    })
  }
}

function progressOf(
  store: OffsetStore,
  { group, partitions }: ProgressQuery,
): FetchedProgress['partitions'] {
  const none = { progress: EMPTY, requests: [] }
  return partitions.map((each) => store.progress.get(group, each) ?? none)
}
