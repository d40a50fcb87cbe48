// Chooses where a backup ends in every partition, and the committed offsets that go with it.
//
//   hold the commits ──> committed offsets ──> topics ──> their ends ──> pipelines' inputs ──> release
//
// Under the hold, a transaction has all its commit markers below the ends, or none. The offsets and
// the progress come before the ends, so that no group is ahead of its input or its output. The cursors of
// the schedule logs do too, so that none is ahead of its target.

import { toHex } from '../../../base/bytes.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { compactionGeneration } from '../../../core/metadata/compaction.ts'
import { unlessDeleted } from '../../../core/metadata/pending-removals.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { ResetRequest } from '../../../model/group/offsets.ts'
import type { ProgressPage } from '../../../model/group/progress-messages.ts'
import type { TopicId } from '../../../model/ids.ts'
import { CURSOR_SOURCE } from '../../../model/schedule/commands.ts'
import { isScheduleLog, isSystemTopic } from '../../../model/topic/name.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import type { OffsetsApi } from '../../api/offsets.ts'
import type { BrokerPorts } from '../../common/options.ts'
import type { TopicList } from '../../listing/topic-list.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { COMMIT_HOLD_MS } from '../../transactions/timings.ts'
import type { PipelinePosition } from '../format/manifest.ts'
import { sealedEnd } from '../format/topic-cut.ts'
import type { Coordinators } from '../jobs/coordinators.ts'
import type { Job } from '../jobs/job.ts'
import { inputOf } from '../restore/pipelines.ts'
import { BACKUP_WAIT_MS, LEADERLESS_MS } from '../timings.ts'
import { readGroups } from './groups.ts'
import { leaderNotReady, type RangeEnds, type TopicEnds } from './range-ends.ts'

const TOPICS_AT_ONCE = 16
/**
 * The limit on the rounds of `extendInputs`. It exceeds what the longest chain of pipelines needs
 * in practice.
 */
const EXTENSIONS_MAX = 20

export interface CutDeps {
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly rangeEnds: RangeEnds
  readonly coordinators: Coordinators
  readonly topicList: Pick<TopicList, 'withScheduleLogs'>
  readonly offsets: OffsetsApi
}

export interface Cut {
  /**
   * Whether all topics end at one moment. Otherwise the backup of a topic may also have records
   * beyond its `ends`.
   */
  readonly isConsistent: boolean
  readonly groups: readonly ResetRequest[]
  readonly progress: readonly ProgressPage[]
  readonly cursors: ReadonlyMap<TopicId, SavedCursor>
  readonly topics: ReadonlyMap<TopicId, TopicEnds>
}

/** A schedule log, before the ends were read. */
interface SavedCursor {
  /** Empty if nothing was delivered yet. */
  readonly positions: readonly PipelinePosition[]
  /** A later compaction may have removed records that were delivered only after the cut. */
  readonly generation: number
}

type Ends = Map<TopicId, TopicEnds>

/** The cut cannot be used. */
export class FailedCut extends Error {
  /** Whether another cut would fail too, so that the backup does not try one. */
  isFinal = false
}

export class CutChooser {
  private readonly deps: CutDeps
  private readonly job: Job
  /** The topics with a range that has had no leader for too long. They are not waited for again. */
  private readonly unavailable = new Set<TopicId>()

  constructor(deps: CutDeps, job: Job) {
    this.deps = deps
    this.job = job
  }

  async list(): Promise<readonly TopicSummary[]> {
    const { metadata, topicList } = this.deps
    await metadata.readBarrierOnAll()
    return await topicList.withScheduleLogs()
  }

  /** Rejects with FailedCut. */
  async consistent(topics: readonly TopicSummary[]): Promise<Cut> {
    const { coordinators, ports } = this.deps
    // Transaction commits wait during the hold, so it begins only after the leaders and
    // coordinators have been checked.
    await this.availableEnds(topics)
    await this.job.retry(() => coordinators.readOffsets())
    await this.job
      .retry(() => coordinators.checkReady())
      .catch((error: unknown) => {
        this.job.throwIfInterrupted()
        const why = `a transaction coordinator does not answer: ${messageOf(error)}`
        throw Object.assign(new FailedCut(why), { isFinal: true })
      })
    const read = async (): Promise<Cut> => {
      const groups = await coordinators.readOffsets()
      const progress = await coordinators.readProgress()
      const listed = await this.list()
      const logs = await this.fresh(listed.filter(({ name }) => isScheduleLog(name)))
      const cursors = cursorsOf(logs, await this.endsInHold(logs))
      const ends = await this.endsInHold(listed)
      await this.extendInputs(ends)
      return { isConsistent: true, groups, progress, cursors, topics: ends }
    }
    const token = toHex(ports.random.bytes(8))
    const cut = await coordinators.withoutCommits(token, read).catch((error: unknown) => {
      this.job.throwIfInterrupted()
      const isTransient =
        error instanceof EastGuardError && (error.retriable || error.code === 'TIMEOUT')
      throw isTransient ? new FailedCut(error.message) : error
    })
    if (cut !== undefined) return cut
    throw new FailedCut(
      'a transaction coordinator changed, or could not hold back commits until all end offsets were read',
    )
  }

  /**
   * Chooses a cut without holding back commits. Each topic includes the records that it had at the
   * call, and the markers of the transactions that were open then.
   */
  async inconsistent(): Promise<Cut> {
    const { job } = this
    const groups = await readGroups(this.deps.offsets, job)
    const progress = await job.retry(() => this.deps.coordinators.readProgress())
    let left = await this.fresh(await job.retry(() => this.list()))
    const logs = left.filter(({ name }) => isScheduleLog(name))
    const cursors = cursorsOf(logs, await this.availableEnds(logs))
    const first = await this.availableEnds(left)
    const topics = new Map(first)
    const isOpen = ({ topicId }: Topic): boolean => {
      const stable = topics.get(topicId)?.stable
      return first.get(topicId)?.ends.some((end, at) => (stable?.[at] ?? end) < end) === true
    }
    await job.retry(async () => {
      left = await this.fresh(left.filter(isOpen))
      for (const [topicId, ends] of await this.availableEnds(left)) topics.set(topicId, ends)
      const open = left.find(isOpen)
      if (open !== undefined)
        throw new EastGuardError('NOT_READY', `topic ${open.name} has an open transaction`)
    }, BACKUP_WAIT_MS)
    return { isConsistent: false, groups, progress, cursors, topics }
  }

  /**
   * Moves the ends of the pipelines' input topics forward. Pipelines keep writing while commits are
   * held, so an output whose end was read later than its input's can have the results of records
   * beyond that input's end.
   */
  private async extendInputs(ends: Ends): Promise<void> {
    let outputs = new Set(ends.keys())
    for (let round = 0; round < EXTENSIONS_MAX; round++) {
      const behind = new Set<TopicId>()
      for (const output of outputs) {
        for (const { source, offset } of ends.get(output)?.positions ?? []) {
          const input = inputOf(source)
          if (
            input !== undefined &&
            offset >= (ends.get(input.topicId)?.ends[input.partition] ?? 0)
          )
            behind.add(input.topicId)
        }
      }
      const inputs = await this.fresh(Array.from(behind, (topicId) => ({ topicId })))
      outputs = new Set()
      for (const [topicId, later] of await this.endsInHold(inputs)) {
        if (later.ends.join() !== ends.get(topicId)?.ends.join()) outputs.add(topicId)
        ends.set(topicId, later)
      }
      if (outputs.size === 0) return
    }
    throw new FailedCut(
      'pipelines that write to each other did not pause, so their outputs stayed ahead of their inputs',
    )
  }

  private async endsInHold(topics: readonly TopicSummary[]): Promise<Ends> {
    const { ends, failure } = await this.read(topics, COMMIT_HOLD_MS)
    if (failure !== undefined) throw failure
    return ends
  }

  private async availableEnds(topics: readonly TopicSummary[]): Promise<Ends> {
    const { ends } = await this.read(topics, LEADERLESS_MS)
    for (const [topicId, { why }] of ends) if (why !== undefined) this.unavailable.add(topicId)
    return ends
  }

  /** Asks again for the topics that have no answer yet. Deleted topics are left out. */
  private async read(
    topics: readonly TopicSummary[],
    withinMs: number,
  ): Promise<{ ends: Ends; failure: EastGuardError | undefined }> {
    const ends: Ends = new Map()
    let left = topics
    let failure: EastGuardError | undefined
    const attempt = async (): Promise<void> => {
      const found = await this.deps.rangeEnds.of(left)
      const failed = left.filter(({ topicId }) => found.get(topicId)?.why !== undefined)
      const existing = await this.fresh(failed)
      for (const [topicId, answer] of found) ends.set(topicId, answer)
      for (const { topicId } of failed) ends.delete(topicId)
      for (const topic of existing)
        ends.set(topic.topicId, withSealedEnds(found.get(topic.topicId) as TopicEnds, topic))
      left = existing.filter(({ topicId }) => !this.unavailable.has(topicId))
      const [first] = left
      failure = first && leaderNotReady(first.name, found.get(first.topicId)?.why ?? '')
      if (failure !== undefined) throw failure
    }
    await this.job.retry(attempt, withinMs).catch((error: unknown) => {
      if (error !== failure) throw error
    })
    return { ends, failure }
  }

  private async fresh(refs: readonly Pick<Topic, 'topicId'>[]): Promise<readonly Topic[]> {
    const topics: Topic[] = []
    await forEachConcurrently(refs, TOPICS_AT_ONCE, async ({ topicId }) => {
      const topic = unlessDeleted(
        await this.job.retry(() => this.deps.metadata.readBarrier({ topicId })),
      )
      if (topic !== undefined && !isSystemTopic(topic.name)) topics.push(topic)
    })
    return topics
  }
}

function cursorsOf(logs: readonly Topic[], ends: Ends): Cut['cursors'] {
  const cursors = logs.map((log) => {
    const all = ends.get(log.topicId)?.positions ?? []
    const positions = all.filter(({ source }) => source === CURSOR_SOURCE)
    return [log.topicId, { positions, generation: compactionGeneration(log) }] as const
  })
  return new Map(cursors)
}

/** The pipeline positions that the backup stores with a topic. */
export function savedPositions(cut: Cut, { name, topicId }: Topic): readonly PipelinePosition[] {
  const positions = cut.isConsistent ? (cut.topics.get(topicId)?.positions ?? []) : []
  if (!isScheduleLog(name)) return positions
  const others = positions.filter(({ source }) => source !== CURSOR_SOURCE)
  return [...others, ...(cut.cursors.get(topicId)?.positions ?? [])]
}

function withSealedEnds(found: TopicEnds, topic: Topic): TopicEnds {
  for (const partition of found.unanswered) {
    found.ends[partition] = sealedEnd(topic, partition)
    found.stable[partition] = sealedEnd(topic, partition)
    found.logStarts[partition] = topic.logStartOffsets[partition] ?? 0
  }
  return found
}
