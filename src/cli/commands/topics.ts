// The commands that create, delete, alter and list topics.

import { type Command, Option } from 'commander'
import { policyArgument } from '../../client/admin/arguments.ts'
import type { CreatedTopic } from '../../client/api.ts'
import { countServers, serverOfListed } from '../../model/cluster/servers.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import {
  type PolicyInput,
  RANGE_MODES,
  type TopicPolicy,
  withChanges,
} from '../../model/topic/policy.ts'
import { policyKeyName } from '../../model/topic/policy-keys.ts'
import { idleLocalRetention } from '../../model/topic/remote-storage.ts'
import { removesMore } from '../../model/topic/removal.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import { collect, wholeNumber } from './arguments.ts'
import { checkCanAsk, propose } from './consent.ts'
import { describeTopic, topicJson } from './describe-topic.ts'
import { type Impact, impactJson, impactLines, impactOf } from './impact.ts'
import { listTopics } from './list-topics.ts'
import { startLookups, undoWindowMs } from './lookup.ts'
import { POLICY_NAMES, policyJson, policyOf, showPolicyValue } from './policy.ts'
import { policyImpact } from './policy-impact.ts'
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
      const mode = options.mode ?? (options.ranges === undefined ? undefined : 'fixed')
      const topic = await client.admin().createTopic(name, {
        policy: {
          ...policyOf(options.config ?? []),
          ...(replicas === undefined ? {} : { replicationFactor: replicas }),
          ...(options.partitions === undefined ? {} : { partitions: options.partitions }),
          ...(options.ranges === undefined ? {} : { ranges: options.ranges }),
          ...(mode === undefined ? {} : { rangeMode: mode }),
        } satisfies PolicyInput,
        ifNotExists: options.ifNotExists === true,
        ...call,
      })
      warnOfIdleKeys(out, topic)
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

async function deleteTopic(
  context: CommandContext,
  name: string,
  flags: { readonly yes?: true },
): Promise<void> {
  const { out, client, call } = context
  checkCanAsk(context, flags, `delete-topic ${name}`)
  const lookUp = startLookups(context)
  const topic = await lookUp((admin, options) => admin.describeTopic(name, options))
  const [impact, windowMs] = await Promise.all([
    impactOf(lookUp, topic, 'all'),
    undoWindowMs(lookUp, name),
  ])
  await propose(context, {
    consequences: [
      ...impactLines(impact, (records) => `${name} has ${records}`),
      ...windowLines(windowMs),
    ],
    asks: flags.yes !== true,
    question: `delete ${name} and all its records?`,
    declined: `${name} was not deleted`,
  })
  await client.admin().deleteTopic(name, call)
  if (!out.json) await out.line(`deleted ${name}`)
  const deadlineMs = await noteUndo(context, name, windowMs)
  if (out.json)
    await out.document({ deleted: name, impact: impactJson(impact), undo_deadline_ms: deadlineMs })
}

interface AlterOptions {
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
  const changes = policyOf(options.config ?? [])
  if (options.partitions === undefined && Object.keys(changes).length === 0) {
    throw new UsageError(`alter-topic ${name}: nothing to change; give --config or --partitions`)
  }
  const before = await client.admin().describeTopic(name, call)
  const { policy: previous } = before
  const after = withChanges(previous, policyArgument(changes))
  const review =
    removesMore(previous, after) && (await reviewPolicy(context, before, after, options))
  let topic: TopicView | undefined
  if (Object.keys(changes).length > 0) {
    topic = await client.admin().alterTopic(name, changes, call)
  }
  if (options.partitions !== undefined) {
    topic = await client.admin().addPartitions(name, options.partitions, call)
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
    undo_deadline_ms: await noteUndo(context, name, review.windowMs),
  }
  if (out.json)
    await out.document({ ...topicJson(topic), previous_policy: policyJson(previous), ...removal })
}

/** Released versions never asked here, so only a cluster that has chosen an undo window gets a question. */
async function reviewPolicy(
  context: CommandContext,
  topic: TopicView,
  after: TopicPolicy,
  { yes }: AlterOptions,
): Promise<{ impact: Impact | undefined; windowMs: number | undefined }> {
  const lookUp = startLookups(context)
  const [{ impact, lines }, windowMs] = await Promise.all([
    policyImpact(lookUp, topic, after),
    undoWindowMs(lookUp, topic.name),
  ])
  const changes = changeLines(topic.policy, after, []).map((line) => line.trim())
  await propose(context, {
    consequences: [...lines, ...windowLines(windowMs)],
    asks: yes !== true && windowMs !== 0,
    question: `alter ${topic.name} (${changes.join(', ')})?`,
    declined: `${topic.name} was not altered`,
  })
  return { impact, windowMs }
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
