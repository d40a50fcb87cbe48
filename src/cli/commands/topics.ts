// The commands that create, delete, alter and list topics.

import { type Command, Option } from 'commander'
import { policyArgument } from '../../client/admin/arguments.ts'
import type { DeletionPreview, RemovalPreview } from '../../client/admin/preview-api.ts'
import type { ScheduleSummary } from '../../client/admin/schedules-api.ts'
import type { CreatedTopic, PolicyChanges } from '../../client/api.ts'
import { countServers, serverOfListed } from '../../model/cluster/servers.ts'
import { planPolicy } from '../../model/plan/policy.ts'
import { writeRisks } from '../../model/plan/policy-risks.ts'
import { checkKeysMayMove } from '../../model/topic/added-partitions.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import {
  type PolicyInput,
  RANGE_MODES,
  retentionLimits,
  type TopicPolicy,
  withChanges,
} from '../../model/topic/policy.ts'
import { policyKeyName } from '../../model/topic/policy-keys.ts'
import { idleLocalRetention } from '../../model/topic/remote-storage.ts'
import { compactsMore, keepingBoth, removesMore } from '../../model/topic/removal.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural, showDuration, showExactBytes } from '../output.ts'
import { collect, wholeNumber } from './arguments.ts'
import { checkCanAsk, propose } from './consent.ts'
import { describeTopic, topicJson } from './describe-topic.ts'
import { impactJson, impactLines } from './impact.ts'
import { countsText, findSchedules, summaryJson } from './list-schedules.ts'
import { listTopics } from './list-topics.ts'
import { previewOf } from './lookup.ts'
import { changesOfTopic, policyOfNewTopic } from './partition-limits.ts'
import {
  checkRetentionUnit,
  POLICY_NAMES,
  policyJson,
  policyOf,
  showPolicyValue,
  unitNotes,
} from './policy.ts'
import { noteUndo, windowLines } from './removals.ts'
import { describeBrokers } from './servers.ts'

const CONFIG_HELP = `set a policy value (repeatable): ${POLICY_NAMES}`

export function addTopicCommands(program: Command, context: () => CommandContext): void {
  addCreate(program, context)
  addDelete(program, context)
  addAlter(program, context)
  program
    .command('list-topics')
    .description('list the topics; on a terminal, with size and state')
    .option('--internal', 'include the system topics')
    .action(async (options: { readonly internal?: true }) => listTopics(context(), options))
  program
    .command('describe-topic')
    .description("show a topic's policy, ranges, segments and offsets")
    .argument('<topic>')
    .action(async (name: string) => describeTopic(context(), name))
}

interface CreateOptions {
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly replicas?: number
  readonly ranges?: number
  readonly mode?: 'auto' | 'fixed'
  readonly ifNotExists?: true
  readonly config?: readonly string[]
}

function addCreate(program: Command, context: () => CommandContext): void {
  program
    .command('create-topic')
    .description('create a topic')
    .argument('<topic>', 'its name: 1 to 249 of A-Z a-z 0-9 . _ -')
    .argument('[replication-factor]', 'replicas of each record', wholeNumber(1))
    .option(
      '-p, --partitions <P>',
      'number of partitions; it can be raised later, never lowered',
      wholeNumber(1),
    )
    .option('--ranges <N>', 'number of ranges (means --mode fixed)', wholeNumber(1))
    .addOption(
      new Option('--mode <mode>', 'auto: ranges split and merge by load; fixed: never').choices(
        RANGE_MODES,
      ),
    )
    .option('--if-not-exists', 'succeed if it exists with the values that you give')
    .option('--config <name=value>', CONFIG_HELP, collect)
    .option('-r, --replication-factor <N>', 'the same as the number after the name', wholeNumber(1))
    .addOption(new Option('--replicas <N>').argParser(wholeNumber(1)).hideHelp())
    .addHelpText(
      'after',
      `
The number after the name is the replication factor. For three partitions, use
'create-topic my_topic --partitions 3'. The replication factor defaults to
default_replication_factor (3), capped at the number of brokers.`,
    )
    .action(async (name: string, number: number | undefined, options: CreateOptions) => {
      const given = [number, options.replicationFactor, options.replicas]
      const [replicas, other] = new Set(given.filter((count) => count !== undefined))
      if (other !== undefined) {
        throw new UsageError(
          `the replication factor is given as both ${replicas} and ${other}; use -p for partitions`,
        )
      }
      const { out, client, call } = context()
      checkRetentionUnit(options.config ?? [])
      const mode = options.mode ?? (options.ranges === undefined ? undefined : 'fixed')
      const topic = await client.admin().createTopic(name, {
        policy: {
          ...policyOfNewTopic(options.config ?? [], options),
          ...(replicas === undefined ? {} : { replicationFactor: replicas }),
          ...(options.partitions === undefined ? {} : { partitions: options.partitions }),
          ...(options.ranges === undefined ? {} : { ranges: options.ranges }),
          ...(mode === undefined ? {} : { rangeMode: mode }),
        } satisfies PolicyInput,
        ifNotExists: options.ifNotExists === true,
        ...call,
      })
      warnOfIdleKeys(out, topic)
      for (const note of unitNotes(options.config ?? [])) out.warn(note)
      if (out.json) await out.document({ ...topicJson(topic), created: topic.created })
      else {
        await out.line(createdText(topic))
        await noteFewReplicas(context(), topic)
      }
    })
}

/** A hidden --replication-factor option that points Kafka users to the right syntax. */
function misplacedReplicas(): Option {
  return new Option('-r, --replication-factor <N>').hideHelp().argParser((count) => {
    throw new UsageError(`the number of replicas is given by --config replication_factor=${count}`)
  })
}

/** Warns of a topic with few replicas in a cluster of several servers. */
async function noteFewReplicas(
  context: CommandContext,
  { policy, ranges }: CreatedTopic,
): Promise<void> {
  const { out } = context
  if (policy.replicationFactor > 1) {
    if ((policy.loweredDefaults ?? 'none') !== 'none')
      out.note(
        'it has fewer replicas than default_replication_factor, and gets more as brokers join',
      )
    return
  }
  const brokers = await describeBrokers(context)
  if (countServers(brokers, serverOfListed) < 2) return
  const holder = brokers.find(({ nodeId }) =>
    ranges.every(({ segments }) => segments.at(-1)?.replicas[0] === nodeId),
  )
  const where =
    holder === undefined ? 'one broker for each range' : `broker ${holder.nodeNumber} alone`
  out.note(
    `its records are stored on ${where}: while it is down they can be neither read nor written`,
  )
}

function warnOfIdleKeys(out: CommandContext['out'], { policy }: TopicView): void {
  const warning = idleLocalRetention(policy)
  if (warning !== undefined) out.warn(warning)
}

function createdText({ name, policy, created }: CreatedTopic): string {
  const what = created ? `created ${name}` : `${name} exists already`
  return `${what}: ${plural(policy.partitions, 'partition')}, ${plural(policy.replicationFactor, 'replica')}`
}

function addDelete(program: Command, context: () => CommandContext): void {
  program
    .command('delete-topic')
    .description('delete a topic and all its records')
    .argument('<topic>')
    .option('--yes', 'skip the confirmation prompt')
    .action((name: string, flags: { readonly yes?: true }) => deleteTopic(context(), name, flags))
}

/** The preview of a change that removes records, and its description for the user. */
export interface Removal<Preview = RemovalPreview> {
  /** Only a RemovalPreview if the cluster was too slow. */
  readonly preview: Preview | RemovalPreview
  readonly consequences: readonly string[]
}

export async function describeDeletion(
  context: CommandContext,
  name: string,
): Promise<Removal<DeletionPreview> & { readonly schedules: ScheduleSummary | undefined }> {
  const [preview, schedules] = await Promise.all([
    previewOf(context, (admin, dryRun) => admin.deleteTopic(name, dryRun)),
    findSchedules(context, name),
  ])
  const consequences = [
    ...impactLines(preview.impact, (records) => `${name} has ${records}`),
    ...(schedules ? [`this also deletes its ${countsText(schedules)}`] : []),
    ...windowLines(preview.undoWindowMs),
  ]
  return { preview, schedules, consequences }
}

async function deleteTopic(
  context: CommandContext,
  name: string,
  flags: { readonly yes?: true },
): Promise<void> {
  const { out, client, call } = context
  checkCanAsk(context, flags, `delete-topic ${name}`)
  const { preview, schedules, consequences } = await describeDeletion(context, name)
  const { impact, undoWindowMs: windowMs } = preview
  await propose(context, {
    consequences,
    asks: flags.yes !== true,
    question: `delete ${name} and all its records?`,
    declined: `${name} was not deleted`,
  })
  await client
    .admin()
    .deleteTopic(name, { ...call, previewed: 'topicId' in preview ? preview : undefined })
  if (!out.json) await out.line(`deleted ${name}`)
  const deadlineMs = await noteUndo(context, name, windowMs)
  if (out.json)
    await out.document({
      deleted: name,
      impact: impactJson(impact),
      undo_deadline_ms: deadlineMs,
      ...(schedules && { schedules: summaryJson(schedules) }),
    })
}

interface AlterOptions {
  readonly moveKeys?: true
  readonly yes?: true
  readonly config?: readonly string[]
  readonly partitions?: number
}

function addAlter(program: Command, context: () => CommandContext): void {
  program
    .command('alter-topic')
    .description("change a topic's policy")
    .argument('<topic>')
    .option('--config <name=value>', CONFIG_HELP, collect)
    .option('-p, --partitions <P>', 'raise the number of partitions', wholeNumber(1))
    .option('--move-keys', 'allow --partitions for a compacted topic')
    .addOption(misplacedReplicas())
    .option('--yes', 'skip the confirmation prompt')
    .action((name: string, options: AlterOptions) => alterTopic(context(), name, options))
}

async function alterTopic(
  context: CommandContext,
  name: string,
  options: AlterOptions,
): Promise<void> {
  const { out, client, call } = context
  const { config = [], partitions, moveKeys = false } = options
  if (Object.keys(policyOf(config)).length === 0 && partitions === undefined) {
    throw new UsageError(`alter-topic ${name}: nothing to change; give --config or --partitions`)
  }
  const before = await client.admin().describeTopic(name, call)
  const { policy: previous } = before
  const changes = changesOfTopic(config, previous)
  const plan = planPolicy(before, policyArgument(changes))
  if (partitions !== undefined && !moveKeys)
    checkKeysMayMove({ name, policy: plan.policy }, partitions, '--move-keys')
  const review = await reviewPolicy(context, before, changes, plan.policy, options)
  let topic: TopicView | undefined
  if (Object.keys(changes).length > 0) {
    topic = await client.admin().alterTopic(name, changes, { ...call, previewed: review && plan })
  }
  if (partitions !== undefined) {
    topic = await client.admin().addPartitions(name, partitions, { ...call, moveKeys })
    out.warn('some keys go to other partitions from now on')
  }
  if (topic === undefined) return
  warnOfIdleKeys(out, topic)
  if (!out.json) {
    await out.line(`altered ${name}`)
    for (const line of changeLines(previous, topic.policy, Object.keys(changes)))
      await out.line(line)
  }
  const removal = review && {
    impact: impactJson(review.impact),
    undo_deadline_ms: await noteUndo(context, name, review.undoWindowMs),
  }
  if (out.json)
    await out.document({ ...topicJson(topic), previous_policy: policyJson(previous), ...removal })
}

async function reviewPolicy(
  context: CommandContext,
  topic: TopicView,
  changes: PolicyChanges,
  after: TopicPolicy,
  { yes, config = [] }: AlterOptions,
): Promise<RemovalPreview | undefined> {
  const { name, policy } = topic
  const removal = await describePolicyRemoval(context, topic, changes)
  const risks = writeRisks(policy, after)
  if (removal === undefined && risks.length === 0) return undefined
  const changed = changeLines(policy, after, []).map((line) => line.trim())
  await propose(context, {
    consequences: [...unitNotes(config), ...(removal?.consequences ?? []), ...risks],
    asks: yes !== true && (removal !== undefined || context.confirm !== undefined),
    question: `alter ${name} (${changed.join(', ')})?`,
    declined: `${name} was not altered`,
  })
  return removal?.preview
}

/** Undefined if the topic would keep all that it keeps now. */
export async function describePolicyRemoval(
  context: CommandContext,
  { name, policy }: TopicView,
  changes: PolicyChanges,
): Promise<Removal | undefined> {
  const after = withChanges(policy, policyArgument(changes))
  if (!removesMore(policy, after)) return undefined
  const preview = await previewOf(context, (admin, dryRun) =>
    admin.alterTopic(name, changes, dryRun),
  )
  const headline = (records: string): string =>
    compactsMore(policy, after)
      ? `compaction keeps only the newest record of each key, so this would remove ${records} of ${name}`
      : `as of now, the new policy would remove ${records} of ${name}`
  const consequences = [
    ...limitLines(name, policy, after),
    ...impactLines(preview.impact, headline),
    ...windowLines(preview.undoWindowMs),
  ]
  return { preview, consequences }
}

/** Describes the future effect of each limit that falls or begins to apply. */
function limitLines(name: string, before: TopicPolicy, after: TopicPolicy): string[] {
  const [kept, { retentionMs, retentionBytes }] = [
    keepingBoth(before, after),
    retentionLimits(after),
  ]
  const scope = after.retentionScope === 'range' ? 'divided equally among' : 'shared by'
  return [
    kept.retentionMs !== retentionMs &&
      `${name} will remove every record once it is ${showDuration(retentionMs)} old, read or not`,
    kept.retentionBytes !== retentionBytes &&
      `${name} will keep only its newest ${showExactBytes(retentionBytes)}, ${scope} ${plural(after.partitions, 'partition')}`,
  ].filter((line) => line !== false)
}

/** One line for each value that changed or was requested. */
function changeLines(
  before: TopicPolicy,
  after: TopicPolicy,
  requested: readonly string[],
): string[] {
  return (Object.keys(after) as (keyof TopicPolicy)[]).flatMap((key) => {
    const old = `  ${policyKeyName(key)}: ${showPolicyValue(key, before[key])}`
    if (before[key] !== after[key]) return `${old} -> ${showPolicyValue(key, after[key])}`
    return requested.includes(key) ? `${old} (unchanged)` : []
  })
}
