// The steps of force-end for one range: finding what would be lost, and ending the segment.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { CallOptions, ForceableEnd } from '../../client/api.ts'
import type { NodeId } from '../../model/ids.ts'
import { isLost } from '../../model/segment/lost.ts'
import type { BrokerView, RangeView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import type { Json } from '../output.ts'
import {
  LEADER_PROBE_MS,
  RANGE_STUCK_POLL_MS,
  RANGE_STUCK_WITHIN_MS,
  REPLICAS_ANSWER_WITHIN_MS,
  SEGMENT_OPENS_POLL_MS,
  SEGMENT_OPENS_WITHIN_MS,
} from '../timings.ts'
import { ifAvailable, isLive } from './broker-survey.ts'

export const AFTER_GAP =
  "records below these offsets are kept, and new ones follow a gap; SDK consumers need onUnreadable: 'skip' to pass it"

/** An end to which the operator is asked to agree. */
export interface PlannedEnd {
  readonly topic: string
  readonly number: number
  readonly end: number
  readonly known: ForceableEnd
  readonly brokers: readonly BrokerView[]
}

export interface Outcome extends PlannedEnd {
  /** Undefined until the next segment has opened. */
  readonly partitions: readonly PartitionGap[] | undefined
}

interface PartitionGap {
  readonly partition: number
  /** The first lost offset. */
  readonly offset: number
  readonly continuesAt: number
}

export function nameOfSegment({ topic, number, known }: Omit<PlannedEnd, 'end'>): string {
  return `segment ${known.segment} of topic ${topic}, range ${number}`
}

/** The most entries that a reachable replica has. */
export function longestCopy({ answers }: ForceableEnd): number {
  return Math.max(...answers.map(({ end }) => end))
}

/** Ends the segment, unless the loss has changed since it was shown. */
export async function endSegment(context: CommandContext, planned: PlannedEnd): Promise<Outcome> {
  const { topic, number, end, known, brokers } = planned
  const { segment } = known
  const losses = lossesOf(known, end, brokers)
  // The consent covers only the loss that was shown, and a replica may have returned since.
  const requireSameLoss = async (): Promise<void> => {
    const again = await describeWhenStuck(context, topic, number)
    if (again.segment === segment && sameLosses(lossesOf(again, end, brokers), losses)) return
    const message = `the replicas of ${nameOfSegment(planned)} have changed`
    throw new EastGuardError('END_NOT_FORCED', message, {
      hint: 'run force-end again to see what would be lost now',
    })
  }
  const force = (): Promise<unknown> =>
    context.client.admin().forceEnd(topic, number, { segment, end }, patientCall(context))
  await requireSameLoss()
  await force().catch(async (error: unknown) => {
    if (!hasCode(error, 'END_NOT_FORCED')) throw error
    // The SDK repeats a request whose response was lost, and the segment is then no longer open.
    if (hasSuccessor(await rangeOf(context, topic, number), segment)) return
    // A new coordinator may refuse until it has heard from the replicas.
    await requireSameLoss()
    await force()
  })
  return outcomeOf(context, planned, await waitForNextSegment(context, planned))
}

function outcomeOf(
  { out }: CommandContext,
  planned: PlannedEnd,
  range: RangeView | undefined,
): Outcome {
  const { segment } = planned.known
  const end = range?.segments.find((other) => other.segment === segment)?.endEntry ?? planned.end
  if (end !== planned.end) {
    const cause = 'a complete replica has returned, or another force-end came first'
    out.warn(
      `${nameOfSegment(planned)} was sealed at entry ${end} instead of ${planned.end}: ${cause}`,
    )
  }
  const later = range?.segments.filter((other) => other.segment > segment) ?? []
  const resumed = later.find((other) => !isLost(other))
  const partitions = later[0]?.firstOffsets.map((offset, i) => ({
    partition: (range?.firstPartition ?? 0) + i,
    offset,
    continuesAt: resumed?.firstOffsets[i] ?? offset,
  }))
  return { ...planned, end, partitions }
}

export function documentOf(outcome: Outcome): Json {
  const { topic, number, end, known, brokers, partitions } = outcome
  return {
    topic,
    range: number,
    segment: known.segment,
    end_entry: end,
    high_watermark: known.highWatermark,
    answers: known.answers.map((answer) => ({
      node_id: answer.node,
      entries: answer.end,
      unsure: answer.unsure ?? null,
    })),
    silent: [...known.silent],
    lost: [...lossesOf(known, end, brokers)],
    ended: partitions !== undefined,
    next_offsets:
      partitions?.map(({ partition, offset, continuesAt }) => {
        return { partition, offset, continues_at: continuesAt }
      }) ?? null,
  }
}

/** For calls that the SDK repeats while a new coordinator asks the replicas. */
export function patientCall({ call }: CommandContext): CallOptions {
  return { ...call, timeoutMs: RANGE_STUCK_WITHIN_MS }
}

function sameLosses(a: readonly string[], b: readonly string[]): boolean {
  return a.toSorted().join() === b.toSorted().join()
}

/** A restarted replica answers once it has loaded its copy, so the best one tends to be the last. */
export async function describeWhenAnswered(
  context: CommandContext,
  topic: string,
  number: number,
): Promise<{ known: ForceableEnd; brokers: readonly BrokerView[] }> {
  const { client, call, out, signal, time } = context
  const deadline = time.now() + REPLICAS_ANSWER_WITHIN_MS
  for (let first = true; ; first = false) {
    const known = await describeWhenStuck(context, topic, number)
    const { brokers } = await client.admin().describeCluster(call)
    const awaited = known.silent.filter((node) =>
      brokers.some((broker) => broker.nodeId === node && isLive(broker)),
    )
    if (awaited.length === 0 || time.now() >= deadline) return { known, brokers }
    if (first) out.note(`waiting for ${namesOf(awaited, brokers)} to examine the segment`)
    await time.sleep(RANGE_STUCK_POLL_MS, signal)
  }
}

/** A new coordinator has to ask the replicas before it knows that the range is stuck. */
async function describeWhenStuck(
  context: CommandContext,
  topic: string,
  number: number,
): Promise<ForceableEnd> {
  const { client, out, signal, time } = context
  const deadline = time.now() + RANGE_STUCK_WITHIN_MS
  for (let first = true; ; first = false) {
    try {
      return await client.admin().describeForcedEnd(topic, number, patientCall(context))
    } catch (error) {
      if (!hasCode(error, 'END_NOT_FORCED') || time.now() >= deadline) throw error
      if (!(await mayBeStuck(context, topic, number))) throw error
      if (first) out.note(`waiting for the shard leader to examine range ${number}`)
      await time.sleep(RANGE_STUCK_POLL_MS, signal)
    }
  }
}

/** Whether the open segment lacks a live replica, or has no leader that answers. */
async function mayBeStuck(
  { client, call }: CommandContext,
  topic: string,
  number: number,
): Promise<boolean> {
  const admin = client.admin()
  const { ranges } = await admin.describeTopic(topic, call)
  const range = ranges.find((other) => other.range === number && other.state === 'active')
  if (range === undefined) return false
  const { brokers } = await admin.describeCluster(call)
  const alive = brokers.filter(({ state }) => state === 'alive').map(({ nodeId }) => nodeId)
  if (range.segments.at(-1)?.replicas.some((node) => !alive.includes(node))) return true
  const probe = { ...call, timeoutMs: LEADER_PROBE_MS, partitions: [range.firstPartition] }
  return (await ifAvailable(admin.listOffsets(topic, 'latest', probe))) === undefined
}

export function adviceOf(silent: readonly NodeId[], brokers: readonly BrokerView[]): string {
  const missing = namesOf(silent, brokers)
  return `first start ${missing}: if a complete replica returns, the range recovers automatically without data loss`
}

/** Describes the data loss, certain losses first. */
export function lossesOf(
  { answers, silent, highWatermark }: ForceableEnd,
  end: number,
  brokers: readonly BrokerView[],
): readonly string[] {
  const losses: string[] = []
  if (highWatermark > end) {
    losses.push(
      `${entriesFrom(end, highWatermark)}: committed, visible to consumers and possibly acknowledged to producers`,
    )
  }
  for (const { node, end: held } of answers) {
    const from = Math.max(end, highWatermark)
    if (held <= from) continue
    losses.push(`${entriesFrom(from, held)}, which ${nameOf(node, brokers)} has`)
  }
  const unsure = answers.filter((answer) => answer.unsure !== undefined).map(({ node }) => node)
  const others = namesOf([...silent, ...unsure], brokers)
  if (others !== '') {
    losses.push(
      `whatever else ${others} had from entry ${Math.max(end, highWatermark)} on, acknowledged or not: the amount is unknown`,
    )
  }
  return losses
}

function entriesFrom(from: number, end: number): string {
  return end - from === 1 ? `entry ${from}` : `${end - from} entries, ${from} to ${end - 1}`
}

/** Waits for the next segment to open and returns the range; undefined on timeout. */
async function waitForNextSegment(
  context: CommandContext,
  { topic, number, known: { segment } }: PlannedEnd,
): Promise<RangeView | undefined> {
  const { signal, time } = context
  const deadline = time.now() + SEGMENT_OPENS_WITHIN_MS
  while (time.now() < deadline) {
    const range = await rangeOf(context, topic, number)
    if (hasSuccessor(range, segment)) return range
    await time.sleep(SEGMENT_OPENS_POLL_MS, signal)
  }
  return undefined
}

function hasSuccessor({ segments }: RangeView, segment: number): boolean {
  return segments.some((other) => other.segment > segment)
}

export async function rangeOf(
  { client, call }: CommandContext,
  topic: string,
  number: number,
): Promise<RangeView> {
  const { ranges } = await client.admin().describeTopic(topic, call)
  const range = ranges.find((other) => other.range === number)
  if (range === undefined) throw new UsageError(`topic ${topic} has no range ${number}`)
  return range
}

export function namesOf(nodes: readonly NodeId[], brokers: readonly BrokerView[]): string {
  const numberOf = (node: NodeId): number =>
    brokers.find(({ nodeId }) => nodeId === node)?.nodeNumber ?? 0
  return nodes
    .toSorted((a, b) => numberOf(a) - numberOf(b))
    .map((node) => nameOf(node, brokers))
    .join(', ')
}

export function nameOf(node: NodeId, brokers: readonly BrokerView[]): string {
  const broker = brokers.find(({ nodeId }) => nodeId === node)
  return broker === undefined ? node : `broker ${broker.nodeNumber} (${broker.displayName || node})`
}
