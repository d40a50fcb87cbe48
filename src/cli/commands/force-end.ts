// The force-end command: seals a segment that cannot recover automatically, like an unclean leader
// election. It shows each replica's entries and the expected data loss, asks for confirmation, and
// then reports the first lost offset of each partition.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { CallOptions, ForceableEnd } from '../../client/api.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerView, RangeView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { sleepUnlessInterrupted, UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import {
  LEADER_PROBE_MS,
  RANGE_STUCK_POLL_MS,
  RANGE_STUCK_WITHIN_MS,
  REPLICAS_ANSWER_WITHIN_MS,
  SEGMENT_OPENS_POLL_MS,
  SEGMENT_OPENS_WITHIN_MS,
} from '../timings.ts'
import { wholeNumber } from './arguments.ts'
import { ifAvailable } from './broker-survey.ts'

/** Maximum partitions listed in a message; a range may have thousands. */
const PARTITIONS_SHOWN = 8

interface Options {
  readonly end?: number
  readonly yes?: true
}

export function addForceEndCommand(program: Command, context: () => CommandContext): void {
  program
    .command('force-end')
    .description('seal a segment that cannot recover, discarding all entries after its new end')
    .argument('<topic>')
    .argument(
      '<range>',
      'its number, as describe-topic and describe-cluster show it',
      wholeNumber(0),
    )
    .option(
      '--end <entries>',
      'number of entries to keep; default: the most that any reachable replica has',
      wholeNumber(0),
    )
    .option('--yes', 'skip the confirmation prompt')
    .action((topic: string, range: number, options: Options) =>
      forceEnd(context(), topic, range, options),
    )
}

async function forceEnd(
  context: CommandContext,
  topic: string,
  number: number,
  { end: requested, yes }: Options,
): Promise<void> {
  const { client, confirm, signal, out } = context
  const admin = client.admin()
  const { known, brokers } = await describeWhenAnswered(context, topic, number)
  const { segment } = known
  const range = await rangeOf(context, topic, number)
  const what = `segment ${segment} of topic ${topic}, range ${number}`
  if (known.answers.length === 0) {
    const missing = namesOf(known.silent, brokers)
    throw new Error(`${what} cannot be ended: start one of its replicas: ${missing}`)
  }
  const max = Math.max(...known.answers.map((answer) => answer.end))
  const end = requested ?? max
  if (end > max) {
    throw new UsageError(
      `--end ${end}: no reachable broker has that many entries of ${what}; at most ${max} can be kept`,
    )
  }
  const losses = lossesOf(known, end, brokers)
  if (known.silent.length > 0) out.warn(adviceOf(known.silent, brokers))
  if (!out.json) {
    const { firstPartition, endPartition } = range
    await out.line(`${what}: partitions ${firstPartition} to ${endPartition - 1}`)
    await out.table(['broker', 'entries', 'sure'], answersOf(known, brokers))
  }
  for (const loss of losses) out.warn(loss, 'lost')
  out.note(`kept: ${keptOf(range, end)}`)
  if (yes !== true && confirm === undefined) {
    throw new UsageError(
      `force-end ${topic} ${number}: cannot ask for confirmation without a terminal; add --yes`,
    )
  }
  if (
    yes !== true &&
    !(await confirm?.(`end ${what} after ${plural(end, 'entry', 'entries')}?`, signal))
  ) {
    throw new Error(`${what} was not ended`)
  }
  // The consent covers only the loss that was shown, and a replica may have returned since.
  const requireSameLoss = async (): Promise<void> => {
    const again = await describeWhenStuck(context, topic, number)
    if (again.segment === segment && sameLosses(lossesOf(again, end, brokers), losses)) return
    throw new EastGuardError('END_NOT_FORCED', `the replicas of ${what} have changed`, {
      hint: 'run force-end again to see what would be lost now',
    })
  }
  const force = (): Promise<unknown> =>
    admin.forceEnd(topic, number, { segment, end }, patientCall(context))
  await requireSameLoss()
  await force().catch(async (error: unknown) => {
    if (!hasCode(error, 'END_NOT_FORCED')) throw error
    // The SDK repeats a request whose response was lost, and the segment is then no longer open.
    if (hasSuccessor(await rangeOf(context, topic, number), segment)) return
    // A new coordinator may refuse until it has heard from the replicas.
    await requireSameLoss()
    await force()
  })
  await report(context, { topic, number, segment, end, known, brokers })
}

/** For calls that the SDK repeats while a new coordinator asks the replicas. */
function patientCall({ call }: CommandContext): CallOptions {
  return { ...call, timeoutMs: RANGE_STUCK_WITHIN_MS }
}

function sameLosses(a: readonly string[], b: readonly string[]): boolean {
  return a.toSorted().join() === b.toSorted().join()
}

/** A restarted replica answers once it has loaded its copy, so the best one tends to be the last. */
async function describeWhenAnswered(
  context: CommandContext,
  topic: string,
  number: number,
): Promise<{ known: ForceableEnd; brokers: readonly BrokerView[] }> {
  const { client, call, out, signal } = context
  const deadline = performance.now() + REPLICAS_ANSWER_WITHIN_MS
  for (let first = true; ; first = false) {
    const known = await describeWhenStuck(context, topic, number)
    const { brokers } = await client.admin().describeCluster(call)
    const awaited = known.silent.filter((node) =>
      brokers.some(({ nodeId, state }) => nodeId === node && state === 'alive'),
    )
    if (awaited.length === 0 || performance.now() >= deadline) return { known, brokers }
    if (first) out.note(`waiting for ${namesOf(awaited, brokers)} to examine the segment`)
    await sleepUnlessInterrupted(RANGE_STUCK_POLL_MS, signal)
  }
}

/** A new coordinator has to ask the replicas before it knows that the range is stuck. */
async function describeWhenStuck(
  context: CommandContext,
  topic: string,
  number: number,
): Promise<ForceableEnd> {
  const { client, out, signal } = context
  const deadline = performance.now() + RANGE_STUCK_WITHIN_MS
  for (let first = true; ; first = false) {
    try {
      return await client.admin().describeForcedEnd(topic, number, patientCall(context))
    } catch (error) {
      if (!hasCode(error, 'END_NOT_FORCED') || performance.now() >= deadline) throw error
      if (!(await mayBeStuck(context, topic, number))) throw error
      if (first) out.note(`waiting for the shard leader to examine range ${number}`)
      await sleepUnlessInterrupted(RANGE_STUCK_POLL_MS, signal)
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

function adviceOf(silent: readonly NodeId[], brokers: readonly BrokerView[]): string {
  const missing = namesOf(silent, brokers)
  return `first start ${missing}: if a complete replica returns, the range recovers automatically without data loss`
}

function answersOf(
  { answers, silent }: ForceableEnd,
  brokers: readonly BrokerView[],
): readonly (readonly [string, string | number, string])[] {
  return [
    ...answers.map(({ node, end, unsure }) => {
      return [nameOf(node, brokers), end, unsure === undefined ? 'yes' : `no: ${unsure}`] as const
    }),
    ...silent.map((node) => [nameOf(node, brokers), '?', 'does not answer'] as const),
  ]
}

/** Describes the data loss, certain losses first. */
function lossesOf(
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

/** Describes the data that is kept. End offsets are unknown until the segment is sealed. */
function keptOf({ firstPartition, segments }: RangeView, end: number): string {
  const starts = segments.at(-1)?.firstOffsets ?? []
  const least = starts.map((offset, i) => `${offset} of partition ${firstPartition + i}`)
  const more = least.length > PARTITIONS_SHOWN ? ', and so on' : ''
  const shown = `offset ${least.slice(0, PARTITIONS_SHOWN).join(', ')}${more}`
  const earlier = starts.some((offset) => offset > 0)
  if (end === 0) return `no entry of this segment${earlier ? `; all below ${shown}` : ''}`
  const entries = end === 1 ? '1 entry (0)' : `${end} entries (0 to ${end - 1})`
  const before = earlier ? ', and all earlier segments' : ''
  return `${entries}: records from ${shown} on${before}; the end offsets are shown once the segment is sealed`
}

function entriesFrom(from: number, end: number): string {
  return end - from === 1 ? `entry ${from}` : `${end - from} entries, ${from} to ${end - 1}`
}

interface Forced {
  readonly topic: string
  readonly number: number
  readonly segment: number
  readonly end: number
  readonly known: ForceableEnd
  readonly brokers: readonly BrokerView[]
}

async function report(context: CommandContext, forced: Forced): Promise<void> {
  const { out } = context
  const { topic, number, segment, known, brokers } = forced
  const range = await waitForNextSegment(context, forced)
  const end = range?.segments.find((other) => other.segment === segment)?.endEntry ?? forced.end
  if (end !== forced.end) {
    const cause = 'a complete replica has returned, or another force-end came first'
    out.warn(`segment ${segment} was sealed at entry ${end} instead of ${forced.end}: ${cause}`)
  }
  const next = range?.segments.find((other) => other.segment === segment + 1)
  const first = range?.firstPartition ?? 0
  const kept = (next?.firstOffsets ?? []).map((offset, i) => ({ partition: first + i, offset }))
  if (out.json) {
    await out.document({
      topic,
      range: number,
      segment,
      end_entry: end,
      high_watermark: known.highWatermark,
      answers: known.answers.map((answer) => ({
        node_id: answer.node,
        entries: answer.end,
        unsure: answer.unsure ?? null,
      })),
      silent: [...known.silent],
      lost: [...lossesOf(known, end, brokers)],
      ended: next !== undefined,
      next_offsets: next === undefined ? null : kept,
    })
    return
  }
  if (next === undefined) {
    await out.line(
      `force-end was accepted, but the next segment is not open yet: check describe-topic ${topic} and describe-cluster`,
    )
    return
  }
  await out.line(`segment ${segment} has ended after ${plural(end, 'entry', 'entries')}`)
  await out.table(
    ['partition', 'lost from offset'],
    kept.map(({ partition, offset }) => [partition, offset]),
  )
  await out.line('records below these offsets are kept; new records reuse the lost offsets')
}

/** Waits for the next segment to open and returns the range; undefined on timeout. */
async function waitForNextSegment(
  context: CommandContext,
  { topic, number, segment }: Forced,
): Promise<RangeView | undefined> {
  const { signal } = context
  const deadline = performance.now() + SEGMENT_OPENS_WITHIN_MS
  while (performance.now() < deadline) {
    const range = await rangeOf(context, topic, number)
    if (hasSuccessor(range, segment)) return range
    await sleepUnlessInterrupted(SEGMENT_OPENS_POLL_MS, signal)
  }
  return undefined
}

function hasSuccessor({ segments }: RangeView, segment: number): boolean {
  return segments.some((other) => other.segment > segment)
}

async function rangeOf(
  { client, call }: CommandContext,
  topic: string,
  number: number,
): Promise<RangeView> {
  const { ranges } = await client.admin().describeTopic(topic, call)
  const range = ranges.find((other) => other.range === number)
  if (range === undefined) throw new UsageError(`topic ${topic} has no range ${number}`)
  return range
}

function namesOf(nodes: readonly NodeId[], brokers: readonly BrokerView[]): string {
  const numberOf = (node: NodeId): number =>
    brokers.find(({ nodeId }) => nodeId === node)?.nodeNumber ?? 0
  return nodes
    .toSorted((a, b) => numberOf(a) - numberOf(b))
    .map((node) => nameOf(node, brokers))
    .join(', ')
}

function nameOf(node: NodeId, brokers: readonly BrokerView[]): string {
  const broker = brokers.find(({ nodeId }) => nodeId === node)
  return broker === undefined ? node : `broker ${broker.nodeNumber} (${broker.displayName || node})`
}
