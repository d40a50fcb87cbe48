// A backup's calls to range leaders: for their offsets and pipeline positions, and for a roll.

import * as z from 'zod'
import { appendTo } from '../../../base/collections/maps.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { lastSegment } from '../../../core/metadata/topic.ts'
import type { Range, Topic } from '../../../core/metadata/types.ts'
import { SOURCES_SECTION } from '../../../core/producers/source-positions.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import type { RangeSummary, TopicSummary } from '../../../model/topic/summary.ts'
import type { LeaderWatch } from '../../forwarding/leader-watch.ts'
import { JSON_TOPIC_ID, json } from '../../rpc/json.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { PIPELINE_POSITION, type PipelinePosition } from '../format/manifest.ts'

const CALL_MS = 5000
const RANGES_PER_CALL = 200

const OFFSETS = z.array(z.number()).readonly()
const PARTITION = z.object({ topicId: JSON_TOPIC_ID, partition: z.int() })
type Partition = z.infer<typeof PARTITION>
const ENDS = z.object({
  range: z.int(),
  /** By partition of the range: the high watermark and the last stable offset. */
  committed: OFFSETS,
  stable: OFFSETS,
  firstPartition: z.int(),
  logStarts: OFFSETS,
  positions: z.array(PIPELINE_POSITION).readonly(),
})
type Ends = z.infer<typeof ENDS>

/** Asks for the ends of several ranges. A string in the response says why that range has no answer. */
const RANGE_ENDS = {
  name: 'backup.manyEnds',
  bulk: true as const,
  request: json(z.array(PARTITION)),
  response: json(z.array(z.union([ENDS, z.string()]))),
}
const ROLL = {
  name: 'backup.roll',
  request: json(z.object({ topicId: JSON_TOPIC_ID, range: z.int(), segment: z.number() })),
  response: json(z.null()),
}

/** Where a topic ends in a backup. `ends`, `stable` and `logStarts` are indexed by partition. */
export interface TopicEnds {
  readonly name: string
  readonly ends: number[]
  readonly stable: number[]
  readonly logStarts: number[]
  readonly positions: PipelinePosition[]
  /** The partitions whose leader has not answered. Their offsets are 0. */
  readonly unanswered: number[]
  why?: string
}

interface Question extends Partition {
  readonly range: RangeSummary
  readonly topic: TopicEnds
}

interface Dependencies extends Uses<'runtimes' | 'calls'> {
  readonly leaders: LeaderWatch
  /** Rejects unless this broker knows the partition's end for certain. */
  checkLeads(topicId: TopicId, partition: number): Promise<unknown>
}

export class RangeEnds {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(RANGE_ENDS, (partitions) =>
      Promise.all(partitions.map((partition) => this.localEnds(partition).catch(messageOf))),
    )
    deps.calls.register(ROLL, (key) => this.rollLocally(key))
  }

  /** Asks all leaders at once. */
  async of(topics: readonly TopicSummary[]): Promise<ReadonlyMap<TopicId, TopicEnds>> {
    const found = new Map<TopicId, TopicEnds>()
    const byLeader = new Map<NodeId, Question[]>()
    for (const { name, topicId, policy, active } of topics) {
      const zeros = (): number[] => Array.from({ length: policy.partitions }, () => 0)
      const topic = {
        name,
        ends: zeros(),
        stable: zeros(),
        logStarts: zeros(),
        positions: [],
        unanswered: [],
      }
      found.set(topicId, topic)
      for (const range of active) {
        appendTo(byLeader, leaderOf(range), {
          topicId,
          partition: range.firstPartition,
          range,
          topic,
        })
      }
    }
    const askAll = async ([leader, all]: [NodeId, Question[]]): Promise<void> => {
      for (let at = 0; at < all.length; at += RANGES_PER_CALL) {
        const questions = all.slice(at, at + RANGES_PER_CALL)
        const answers = await this.ask(leader, questions)
        for (const [i, question] of questions.entries()) record(question, answers[i] ?? '')
      }
    }
    await Promise.all(Array.from(byLeader, askAll))
    return found
  }

  /** Asks for the roll of the range's open segment, and does not wait for it. */
  async roll({ topicId, name }: Topic, range: Range): Promise<void> {
    const key = { topicId, range: range.range, segment: lastSegment(range).segment }
    const leader = leaderOf(range)
    const failedOver = this.deps.leaders.failedOver(leader, [
      { topicId, partition: range.firstPartition },
    ])
    await this.deps.calls.call(leader, ROLL, key, CALL_MS, failedOver).catch((error: unknown) => {
      throw leaderNotReady(name, messageOf(error))
    })
  }

  private ask(leader: NodeId, questions: readonly Question[]): Promise<readonly (Ends | string)[]> {
    const partitions = questions.map(({ topicId, partition }) => ({ topicId, partition }))
    return this.deps.calls
      .call(
        leader,
        RANGE_ENDS,
        partitions,
        CALL_MS,
        this.deps.leaders.failedOver(leader, partitions),
      )
      .catch((error: unknown) => partitions.map(() => messageOf(error)))
  }

  private async localEnds({ topicId, partition }: Partition): Promise<Ends> {
    await this.deps.checkLeads(topicId, partition)
    const replica = this.deps.runtimes.get(topicId)?.leaderOf(partition)?.replica
    const state = replica?.state
    if (replica === undefined || state === undefined)
      throw new EastGuardError(
        'NOT_READY',
        'the leader of the partition changed while the backup was reading its end offset',
      )
    const { firstPartition, endPartition, sections } = state
    const committed = state.committedOffsets()
    return {
      range: replica.key.range,
      firstPartition,
      committed,
      stable: committed.map((_, i) => state.stableOffset(firstPartition + i)),
      logStarts: replica.topic.logStartOffsets.slice(firstPartition, endPartition),
      positions: [...sections.ofType(SOURCES_SECTION)].flatMap(([of, { bySource }]) =>
        Array.from(bySource, ([source, last]) => ({ partition: of, source, ...last })),
      ),
    }
  }

  private rollLocally({ topicId, range, segment }: SegmentKey): null {
    const runtime = this.deps.runtimes.get(topicId)
    const replica = runtime?.replicaOfRange(range)
    const leader = replica && runtime?.leaderOf(replica.range.firstPartition)
    if (replica?.key.segment === segment && leader?.segment?.mayAppend === true) leader.roll('old')
    return null
  }
}

function record({ range, topic }: Question, answer: Ends | string): void {
  const { firstPartition, endPartition } = range
  if (typeof answer === 'string' || !isOf(range, answer)) {
    for (let at = firstPartition; at < endPartition; at++) topic.unanswered.push(at)
    topic.why =
      typeof answer === 'string' ? answer : 'a range of the topic is being split or merged'
    return
  }
  for (const [i, end] of answer.committed.entries()) {
    topic.ends[firstPartition + i] = end
    topic.stable[firstPartition + i] = answer.stable[i] ?? 0
    topic.logStarts[firstPartition + i] = answer.logStarts[i] ?? 0
  }
  for (const position of answer.positions) topic.positions.push(position)
}

function isOf(range: RangeSummary, ends: Ends): boolean {
  return (
    ends.firstPartition === range.firstPartition &&
    ends.committed.length === range.endPartition - range.firstPartition
  )
}

function leaderOf({ segments }: RangeSummary): NodeId {
  return segments.at(-1)?.replicas[0] as NodeId
}

/**
 * Every error from a leader becomes retriable, because the leader may be lagging, stopping or being
 * replaced.
 */
export function leaderNotReady(topic: string, why: string): EastGuardError {
  return new EastGuardError('NOT_READY', `a leader of topic ${topic} is not ready: ${why}`)
}
