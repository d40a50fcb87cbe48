// force-end --all: ends every segment that cannot recover, after one question. A lost broker can
// leave thousands of them, also in the system topics.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { CommandContext } from '../context.ts'
import { plural } from '../output.ts'
import { requireConsent } from './consent.ts'
import {
  AFTER_GAP,
  adviceOf,
  describeWhenAnswered,
  documentOf,
  endSegment,
  longestCopy,
  nameOfSegment,
  namesOf,
  type Outcome,
  type PlannedEnd,
  patientCall,
} from './force-end-steps.ts'

const RANGES_AT_ONCE = 32

interface RangeName {
  readonly topic: string
  readonly number: number
}

export async function forceAllEnds(
  context: CommandContext,
  options: { readonly yes?: true },
): Promise<void> {
  const { out } = context
  const failures: string[] = []
  const planned = await plan(context, failures)
  const outcomes: Outcome[] = []
  if (planned.length > 0) {
    await showPlan(context, planned)
    await requireConsent(context, options, `end ${plural(planned.length, 'segment')}?`)
    await forEachConcurrently(planned, RANGES_AT_ONCE, async (each) => {
      try {
        outcomes.push(await endSegment(context, each))
      } catch (error) {
        if (!(error instanceof EastGuardError) || error.code === 'ABORTED') throw error
        failures.push(`${nameOfSegment(each)} was not ended: ${messageOf(error)}`)
      }
    })
  }
  for (const outcome of outcomes.sort(byName)) {
    if (outcome.partitions === undefined)
      failures.push(`the segment after ${nameOfSegment(outcome)} is not open yet`)
  }
  if (out.json) await out.document({ ranges: outcomes.map(documentOf), failures })
  else if (outcomes.length > 0) await showGaps(context, outcomes)
  else if (failures.length === 0) await out.line('no range needs force-end')
  for (const failure of failures) out.warn(failure)
  if (failures.length > 0)
    throw new Error(`${plural(failures.length, 'range')} may still be unavailable`)
}

/** Adds the ranges that cannot be ended or examined to `failures`. */
async function plan(context: CommandContext, failures: string[]): Promise<readonly PlannedEnd[]> {
  const planned: PlannedEnd[] = []
  await forEachConcurrently(
    await activeRanges(context),
    RANGES_AT_ONCE,
    async ({ topic, number }) => {
      try {
        // Fails at once for a range that is not stuck, whereas the next call would wait for it.
        await context.client.admin().describeForcedEnd(topic, number, patientCall(context))
        const found = { topic, number, ...(await describeWhenAnswered(context, topic, number)) }
        const { known, brokers } = found
        const remedy = `start one of its replicas: ${namesOf(known.silent, brokers)}`
        if (known.answers.length > 0) planned.push({ end: longestCopy(known), ...found })
        else failures.push(`${nameOfSegment(found)} cannot be ended: ${remedy}`)
      } catch (error) {
        if (!(error instanceof EastGuardError) || error.code === 'ABORTED') throw error
        if (error.code !== 'END_NOT_FORCED' && error.code !== 'UNKNOWN_TOPIC')
          failures.push(`range ${number} of topic ${topic} was not examined: ${error.message}`)
      }
    },
  )
  return planned.sort(byName)
}

/** Each is examined, because `describe-cluster` lists only a sample of the unavailable ones. */
async function activeRanges({ client, call }: CommandContext): Promise<readonly RangeName[]> {
  const admin = client.admin()
  const topics = await admin.describeTopics(
    await admin.listTopics({ ...call, internal: true }),
    call,
  )
  return topics.flatMap(({ name, ranges }) =>
    ranges.flatMap(({ range, state }) =>
      state === 'active' ? { topic: name, number: range } : [],
    ),
  )
}

function byName(a: RangeName, b: RangeName): number {
  return a.topic.localeCompare(b.topic) || a.number - b.number
}

async function showPlan({ out }: CommandContext, planned: readonly PlannedEnd[]): Promise<void> {
  const silent = [...new Set(planned.flatMap(({ known }) => known.silent))]
  if (silent.length > 0) out.warn(adviceOf(silent, planned[0]?.brokers ?? []))
  if (!out.json) {
    await out.table(
      ['topic', 'range', 'entries kept', 'known to be lost', 'does not answer'],
      planned.map(({ topic, number, end, known, brokers }) => {
        const lost = Math.max(0, known.highWatermark - end)
        return [topic, number, end, lost, namesOf(known.silent, brokers)]
      }),
    )
  }
  out.warn('whatever else these ranges had, acknowledged or not: the amount is unknown', 'lost')
}

async function showGaps({ out }: CommandContext, outcomes: readonly Outcome[]): Promise<void> {
  await out.table(
    ['topic', 'partition', 'lost from offset', 'continues at'],
    outcomes.flatMap(({ topic, partitions = [] }) =>
      partitions.map(({ partition, offset, continuesAt }) => [
        topic,
        partition,
        offset,
        continuesAt,
      ]),
    ),
  )
  await out.line(AFTER_GAP)
}
