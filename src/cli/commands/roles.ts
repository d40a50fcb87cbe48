// The drain-broker and remove-broker commands.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { showRisks } from '../../model/cluster/margin.ts'
import { SMALL_CLUSTER_VOTERS } from '../../model/cluster/quorums.ts'
import { coresBeside, unitAmong } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import { brokerNamed } from './broker-names.ts'
import { isLive } from './broker-survey.ts'
import { afterDrainsLine, marginIfAvailable } from './margin.ts'
import { uncheckedDeletions } from './removals.ts'
import { type Core, describeBrokers, showServer } from './servers.ts'
import { isRegistered } from './settled.ts'

export const CORE_ONLY =
  "take only this broker instead of its whole server, to lower the server's cores"

interface Flags {
  readonly coreOnly?: true
  readonly undo?: true
  readonly yes?: true
}

export function addRoleCommands(program: Command, context: () => CommandContext): void {
  program
    .command('drain-broker')
    .description(
      "move the replicas of a broker's whole server to others, and say what margin remains without it",
    )
    .argument('<broker>', 'its number, name or node id, as describe-cluster shows them')
    .option('--undo', 'stop draining and allow new replicas on the broker')
    .option('--core-only', CORE_ONLY)
    .action(async (broker: string, flags: Flags) =>
      setRole(
        context(),
        await targetOf(context(), broker, flags),
        flags.undo === true ? 'member' : 'draining',
      ),
    )
  program
    .command('remove-broker')
    .description("remove a broker's whole server permanently; its node ids can never rejoin")
    .argument('<broker>', 'its number, name or node id, as describe-cluster shows them')
    .option('--yes', 'skip the confirmation prompt')
    .option('--core-only', CORE_ONLY)
    .action(async (broker: string, flags: Flags) => {
      const { yes } = flags
      const { confirm, signal, out } = context()
      if (yes !== true && confirm === undefined) {
        throw new UsageError(
          `remove-broker ${broker}: cannot ask for confirmation without a terminal; add --yes`,
        )
      }
      const target = await targetOf(context(), broker, flags)
      checkIntent(broker, target)
      const subject = target.cores.length > 1 ? target.subject : `broker ${broker}`
      for (const loss of await lossesOf(context(), target)) {
        out.warn(loss)
      }
      if (yes !== true && !(await confirm?.(`remove ${subject} permanently?`, signal))) {
        throw new Error(`${subject} was not removed`)
      }
      await setRole(context(), target, 'removed')
    })
}

const DONE: Readonly<Record<NodeRole, string>> = {
  member: 'is a member again',
  draining: 'is draining: describe-cluster shows what it still holds',
  removed:
    'is permanently removed: its replicas move to other brokers, and it then shuts down if it is running',
}

/** A whole server, or one of its further cores. */
export interface Target {
  /** The broker whose role is set. A first core takes the others along. */
  readonly broker: Core
  readonly cores: readonly Core[]
  readonly subject: string
  readonly brokers: readonly Core[]
}

async function targetOf(context: CommandContext, named: string, flags: Flags): Promise<Target> {
  return targetAmong(await describeBrokers(context), named, flags)
}

export function targetAmong(brokers: readonly Core[], named: string, flags: Flags): Target {
  const broker = brokerNamed(named, brokers)
  const cores = coresBeside(broker, brokers)
  const [first = broker] = cores
  const subject = showServer(broker, brokers)
  const isRemovedAlone = broker.role === 'removed' && first.role !== 'removed'
  if (!(flags.coreOnly || isRemovedAlone) || cores.length === 1)
    return { broker: first, cores, subject, brokers }
  if (broker.core === 1)
    throw new UsageError(
      `broker ${broker.nodeNumber} is the first core of ${subject}, and cannot be taken without the others`,
    )
  return { broker, cores: [broker], subject: `broker ${broker.nodeNumber}`, brokers }
}

/** A removal is permanent, so it must not take more than the operator has named, or all there is. */
export function checkIntent(named: string, target: Target): void {
  const { broker: first, cores, brokers, subject } = target
  if (brokerNamed(named, brokers) !== first)
    throw new UsageError(
      `broker ${named} is only one core of ${subject}; add --core-only to remove that core, or name broker ${first.nodeNumber} to remove the whole server`,
    )
  // Released versions remove a last broker with one core, so that gets only a warning.
  if (cores.length > 1 && isLast(target))
    throw new UsageError(
      `${subject} is the last server, and the cluster cannot take writes without it; add another server first`,
    )
}

function isLast({ cores, brokers }: Target): boolean {
  return brokers.every((broker) => cores.includes(broker) || broker.role === 'removed')
}

/** The running members without the target. */
export function stayingAmong(brokers: readonly Core[], { cores }: Target): readonly Core[] {
  return brokers.filter(
    (broker) =>
      broker.role === 'member' &&
      isRegistered(broker) &&
      isLive(broker) &&
      !cores.some(({ nodeId }) => nodeId === broker.nodeId),
  )
}

/** A warning if no running member would be left in the target's zone. */
export function zoneLoss(brokers: readonly Core[], target: Target): string | undefined {
  const zone = target.broker.rackLabel
  const zones = new Set(stayingAmong(brokers, target).flatMap(({ rackLabel }) => rackLabel || []))
  if (zone === '' || zones.has(zone)) return undefined
  const risk =
    zones.size < SMALL_CLUSTER_VOTERS ? ', too few to survive the failure of any one' : ''
  return `without ${target.subject}, zone '${zone}' has no running ${unitAmong(brokers)}, which leaves ${plural(zones.size, 'zone')}${risk}`
}

/** Warnings about data that the removal could lose. */
async function lossesOf(context: CommandContext, target: Target): Promise<readonly string[]> {
  const { broker, cores, subject } = target
  const nodes = cores.map(({ nodeId }) => nodeId)
  const losses: string[] = []
  if (isLast(target))
    losses.push(`${subject} is the last broker, and the cluster cannot take writes without it`)
  if (cores.some((core) => isLive(core) && core.role === 'member')) {
    losses.push(`${subject} is alive and was not drained; run drain-broker first`)
  }
  const zone = zoneLoss(target.brokers, target)
  if (zone !== undefined) losses.push(zone)
  const unreplicated = await countUnreplicatedTopics(context, nodes)
  if (unreplicated === undefined) {
    losses.push(
      'metadata is unavailable or too large, so records stored only on this broker cannot be identified',
    )
  } else if (unreplicated > 0) {
    const fate = cores.every(isLive)
      ? 'so keep it running until they have moved'
      : 'and are lost unless it runs again'
    losses.push(
      `the records of ${plural(unreplicated, 'topic')} are stored on ${subject} alone, ${fate}`,
    )
  }
  // The margin, which counts deleted topics too, takes whole servers, and this one stays.
  if (coresBeside(broker, target.brokers).length > cores.length)
    return [...losses, ...(await uncheckedDeletions(context))]
  const { risks = [] } = (await marginIfAvailable(context, nodes)) ?? {}
  const others = risks.filter(({ kind }) => kind !== 'single-replica' || unreplicated === 0)
  if (others.length > 0) losses.push(`without ${subject}, ${showRisks(others)}`)
  return losses
}

/** Counts topics with a segment only on these brokers. Undefined if that cannot be told. */
export async function countUnreplicatedTopics(
  { client, call }: CommandContext,
  nodes: readonly NodeId[],
): Promise<number | undefined> {
  try {
    const topics = await client.admin().describeTopics(undefined, call)
    if (topics.some(({ isPartial }) => isPartial)) return undefined
    const segments = topics.map(({ ranges }) => ranges.flatMap((range) => range.segments))
    return segments.filter((all) =>
      all.some(
        ({ replicas }) => replicas.length > 0 && replicas.every((node) => nodes.includes(node)),
      ),
    ).length
  } catch (error) {
    if (!(error instanceof EastGuardError) || !error.retriable) throw error
    return undefined
  }
}

async function setRole(context: CommandContext, target: Target, role: NodeRole): Promise<void> {
  const { out, client, call } = context
  const { broker, cores, brokers } = target
  // The cluster refuses this too, but with a code that the client retries until it times out.
  if (broker.role === 'removed' && role !== 'removed')
    throw new EastGuardError('METADATA_CONFLICT', `${target.subject} was removed permanently`, {
      detail: { nodeId: broker.nodeId },
      hint: 'a removal cannot be undone; let it run until it stops by itself, and add a new one in its place',
    })
  await client.admin().setBrokerRole(broker.nodeId, role, call)
  const { nodeId, nodeNumber, displayName } = broker
  for (const other of brokers) {
    const isDown = other.state === 'dead' || other.state === 'left'
    if (role === 'member' || cores.includes(other) || other.role !== 'member' || !isDown) continue
    out.warn(
      `broker ${other.nodeNumber} is down; moving the replicas may have to wait until it is started or removed`,
    )
  }
  const isServer = cores.length > 1
  const subject = isServer ? target.subject : `broker ${nodeNumber} (${displayName || nodeId})`
  const numbers = isServer && { brokers: cores.map((core) => core.nodeNumber) }
  if (out.json) await out.document({ node_id: nodeId, node_number: nodeNumber, role, ...numbers })
  else await out.line(`${subject} ${DONE[role]}`)
  // The role has changed, so a failure to measure must not fail the command.
  const margin = role === 'member' ? undefined : await marginIfAvailable(context)
  if (margin !== undefined) out.note(afterDrainsLine(margin, unitAmong(brokers)))
}
