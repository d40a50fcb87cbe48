// What a backup asks of range leaders: their offsets, and a roll.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const CALL_MS = 5000

const PARTITION = z.object({ topicId: JSON_TOPIC_ID, partition: z.int() })
const ENDS = z.object({
  range: z.int(),
  /** By partition of the range: the high watermark and the last stable offset. */
  committed: z.array(z.number()).readonly(),
  stable: z.array(z.number()).readonly(),
})
type Ends = z.infer<typeof ENDS>

const RANGE_ENDS = { name: 'backup.ends', request: json(PARTITION), response: json(ENDS) }
const ROLL = {
  name: 'backup.roll',
  request: json(z.object({ topicId: JSON_TOPIC_ID, range: z.int(), segment: z.number() })),
  response: json(z.null()),
}

interface Dependencies {
  readonly calls: PeerCalls
  readonly runtimes: TopicRuntimes
  /** Rejects unless this broker knows the partition's end for certain. */
  checkLeads(topicId: TopicId, partition: number): Promise<unknown>
}

export class RangeEnds {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(RANGE_ENDS, ({ topicId, partition }) => this.localEnds(topicId, partition))
    deps.calls.register(ROLL, (key) => this.rollLocally(key))
  }

  /** By partition of the topic. Rejects with a retriable error while a range has no leader. */
  async of(topic: Topic): Promise<Omit<Ends, 'range'>> {
    const all = await Promise.all(
      topic.active.map(async (range) => {
        const request = { topicId: topic.topicId, partition: range.firstPartition }
        const ends = await this.deps.calls
          .call(leaderOf(range), RANGE_ENDS, request, CALL_MS)
          .catch(asRetriable(topic))
        if (ends.range === range.range) return ends
        throw new EastGuardError('NOT_READY', `the ranges of topic ${topic.name} are changing`)
      }),
    )
    return {
      committed: all.flatMap(({ committed }) => committed),
      stable: all.flatMap(({ stable }) => stable),
    }
  }

  /** Asks for the roll of the range's open segment, and does not wait for it. */
  async roll(topic: Topic, range: Range): Promise<void> {
    const key = { topicId: topic.topicId, range: range.range, segment: lastSegment(range).segment }
    await this.deps.calls.call(leaderOf(range), ROLL, key, CALL_MS).catch(asRetriable(topic))
  }

  private async localEnds(topicId: TopicId, partition: number): Promise<Ends> {
    await this.deps.checkLeads(topicId, partition)
    const replica = this.deps.runtimes.get(topicId)?.leaderOf(partition)?.replica
    const state = replica?.state
    if (replica === undefined || state === undefined)
      throw new EastGuardError('NOT_READY', 'the leader has changed')
    const committed = state.committedOffsets()
    const stable = committed.map((_, i) => state.stableOffset(state.firstPartition + i))
    return { range: replica.key.range, committed, stable }
  }

  private rollLocally({ topicId, range, segment }: SegmentKey): null {
    const runtime = this.deps.runtimes.get(topicId)
    const replica = runtime?.replicaOfRange(range)
    const leader = replica && runtime?.leaderOf(replica.range.firstPartition)
    if (replica?.key.segment === segment && leader?.segment?.mayAppend === true) leader.roll('old')
    return null
  }
}

function leaderOf(range: Range): NodeId {
  return lastSegment(range).replicas[0] as NodeId
}

/** The leader may lag, stop or be replaced, whatever its error. */
function asRetriable({ name }: Topic): (error: Error) => never {
  return (error) => {
    throw new EastGuardError(
      'NOT_READY',
      `a leader of topic ${name} is not ready: ${error.message}`,
    )
  }
}
