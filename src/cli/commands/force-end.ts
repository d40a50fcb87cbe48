// The force-end command: seals a segment that cannot recover automatically, like an unclean leader
// election. It shows each replica's entries and the expected data loss, asks for confirmation, and
// then reports the gap in each partition's offsets.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { ForceableEnd } from '../../client/api.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { BrokerView, RangeView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { ifAvailable } from './broker-survey.ts'
import { requireConsent } from './consent.ts'
import { forceAllEnds } from './force-end-all.ts'
import {
  AFTER_GAP,
  adviceOf,
  describeWhenAnswered,
  documentOf,
  endSegment,
  longestCopy,
  lossesOf,
  nameOf,
  nameOfSegment,
  namesOf,
  type Outcome,
  rangeOf,
} from './force-end-steps.ts'

/** Maximum partitions listed in a message; a range may have thousands. */
const PARTITIONS_SHOWN = 8

interface Options {
  readonly all?: true
  readonly end?: number
  readonly yes?: true
}

export function addForceEndCommand(program: Command, context: () => CommandContext): void {
  program
    .command('force-end')
    .description('seal a segment that cannot recover, discarding all entries after its new end')
    .argument('[topic]')
    .argument(
      '[range]',
      'its number, as describe-topic and describe-cluster show it',
      wholeNumber(0),
    )
    .option('--all', 'every range that cannot recover, in all topics')
    .option(
      '--end <entries>',
      'number of entries to keep; default: the most that any reachable replica has',
      wholeNumber(0),
    )
    .option('--yes', 'skip the confirmation prompt')
    .action(async (topic: string | undefined, range: number | undefined, options: Options) => {
      if (options.all && (topic ?? options.end) !== undefined)
        throw new UsageError('force-end --all takes no topic, range or --end')
      if (!options.all && range === undefined)
        throw new UsageError('force-end needs a topic and a range, or --all')
      const made = context()
      await requireGaps(made)
      if (topic === undefined || range === undefined) await forceAllEnds(made, options)
      else await forceEnd(made, topic, range, options)
    })
}

/** A shard leader of release 0.5.0 would accept the command, and give the lost offsets to new records. */
async function requireGaps({ client, call }: CommandContext): Promise<void> {
  const level = (await ifAvailable(client.admin().describeUpgrade(call)))?.featureLevel
  if (level === undefined || level >= FEATURE_LEVEL_6) return
  throw new EastGuardError(
    'UNSUPPORTED_VERSION',
    `force-end needs feature level ${FEATURE_LEVEL_6}, and the cluster is at level ${level}`,
    {
      hint: 'upgrade the running brokers, remove those that are gone for good, and run finalize-upgrade',
    },
  )
}

async function forceEnd(
  context: CommandContext,
  topic: string,
  number: number,
  options: Options,
): Promise<void> {
  const { out } = context
  const { known, brokers } = await describeWhenAnswered(context, topic, number)
  const range = await rangeOf(context, topic, number)
  const what = nameOfSegment({ topic, number, known, brokers })
  if (known.answers.length === 0) {
    const missing = namesOf(known.silent, brokers)
    throw new Error(`${what} cannot be ended: start one of its replicas: ${missing}`)
  }
  const max = longestCopy(known)
  const end = options.end ?? max
  if (end > max) {
    throw new UsageError(
      `--end ${end}: no reachable broker has that many entries of ${what}; at most ${max} can be kept`,
    )
  }
  if (known.silent.length > 0) out.warn(adviceOf(known.silent, brokers))
  if (!out.json) {
    const { firstPartition, endPartition } = range
    await out.line(`${what}: partitions ${firstPartition} to ${endPartition - 1}`)
    await out.table(['broker', 'entries', 'sure'], answersOf(known, brokers))
  }
  for (const loss of lossesOf(known, end, brokers)) out.warn(loss, 'lost')
  out.note(`kept: ${keptOf(range, end)}`)
  await requireConsent(context, options, `end ${what} after ${plural(end, 'entry', 'entries')}?`)
  await report(context, await endSegment(context, { topic, number, end, known, brokers }))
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

async function report({ out }: CommandContext, outcome: Outcome): Promise<void> {
  const { topic, end, known, partitions } = outcome
  if (out.json) return await out.document(documentOf(outcome))
  if (partitions === undefined) {
    return await out.line(
      `force-end was accepted, but the next segment is not open yet: check describe-topic ${topic} and describe-cluster`,
    )
  }
  await out.line(`segment ${known.segment} has ended after ${plural(end, 'entry', 'entries')}`)
  await out.table(
    ['partition', 'lost from offset', 'continues at'],
    partitions.map(({ partition, offset, continuesAt }) => [partition, offset, continuesAt]),
  )
  await out.line(AFTER_GAP)
}
