// `eg-cli can-stop`, and the margin as other commands show it.

import type { Command } from 'commander'
import {
  type Margin,
  type Risk,
  showAfterDrains,
  showMargin,
  showRisks,
} from '../../model/cluster/margin.ts'
import {
  coresBeside,
  onePerServer,
  serverOfListed,
  type Unit,
} from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { CommandContext } from '../context.ts'
import { sleepUnlessInterrupted } from '../failure.ts'
import { wholeNumber } from './arguments.ts'
import { brokerNamed } from './broker-names.ts'
import { ifAvailable, isLive } from './broker-survey.ts'
import { describeBrokers, showServer } from './servers.ts'

const POLL_MS = 1000

interface Flags {
  readonly wait?: number
  readonly ignoreSingleReplica?: true
}

export function addCanStopCommand(program: Command, context: () => CommandContext): void {
  program
    .command('can-stop')
    .description(
      'exit with 0 if the cluster can lose these brokers together, each with all cores of its server',
    )
    .argument('<brokers...>', 'their numbers, names or node ids, as describe-cluster shows them')
    .option('--wait <seconds>', 'wait up to this long for it to become safe', wholeNumber(1))
    .option('--ignore-single-replica', 'accept that topics with one replica go offline')
    .action((brokers: readonly string[], flags: Flags) => canStop(context(), brokers, flags))
}

async function canStop(
  context: CommandContext,
  names: readonly string[],
  flags: Flags,
): Promise<void> {
  const { client, call, out, signal } = context
  const deadline = performance.now() + 1000 * (flags.wait ?? 0)
  const brokers = await describeBrokers(context)
  // A replaced broker keeps its name until it is removed, and only its successor can be stopped.
  const running = brokers.filter(isLive)
  const named = names.map((name) =>
    brokerNamed(
      name,
      running.some(({ displayName }) => displayName === name) && !/^\d+$/.test(name)
        ? running
        : brokers,
    ),
  )
  const nodes = named.map(({ nodeId }) => nodeId)
  const servers = onePerServer(named, serverOfListed)
  const numbers = servers.flatMap((one) =>
    coresBeside(one, brokers).map(({ nodeNumber }) => nodeNumber),
  )
  const subject =
    numbers.length > servers.length
      ? servers.map((one) => showServer(one, brokers)).join(' and ')
      : `${numbers.length === 1 ? 'broker' : 'brokers'} ${numbers.join(', ')}`
  const currentRisks = async (): Promise<readonly Risk[]> =>
    (await client.admin().describeMargin(nodes, call)).risks.filter(
      ({ kind }) => kind !== 'single-replica' || flags.ignoreSingleReplica !== true,
    )
  let risks = await currentRisks()
  for (let shown = ''; risks.length > 0 && performance.now() < deadline; ) {
    if (shown !== showRisks(risks))
      out.note(`waiting until ${subject} can be stopped: ${showRisks(risks)}`)
    shown = showRisks(risks)
    await sleepUnlessInterrupted(POLL_MS, signal)
    risks = await currentRisks()
  }
  const safe = risks.length === 0
  if (out.json)
    await out.document({ safe, brokers: numbers, risks: risks.map((risk) => ({ ...risk })) })
  else if (safe) await out.line(`${subject} can be stopped`)
  if (!safe) throw new Error(`do not stop ${subject}: ${showRisks(risks)}`)
  for (const alert of (await ifAvailable(client.admin().listAlerts(call))) ?? []) {
    if (alert.name !== 'BrokerDegraded' || numbers.includes(Number(alert.subject))) continue
    out.note(`broker ${alert.subject} is degraded; writes will be slow if they then need it`)
  }
}

export function marginIfAvailable(
  { client, call }: CommandContext,
  stopping: readonly NodeId[] = [],
): Promise<Margin | undefined> {
  return ifAvailable(client.admin().describeMargin(stopping, call))
}

export function marginLine(margin: Margin, unit: Unit): string {
  const needsReason = margin.isReduced || margin.brokers === 0
  return `the cluster can lose ${showMargin(margin, unit)}${needsReason ? `: ${margin.reason}` : ''}`
}

export function afterDrainsLine(margin: Margin, unit: Unit): string {
  const line = showAfterDrains(margin, unit)
  if (margin.keptVotes === 0) return line
  return `${line}: ask can-stop before you stop one, or remove it, or add a ${unit}`
}

export function marginFields(
  margin: Margin | undefined,
): Record<string, number | boolean | string> | null {
  if (margin === undefined) return null
  const { brokers, zones, survivesZone, isReduced, reason, voters, keptVotes } = margin
  return {
    brokers,
    zones,
    survives_zone: survivesZone,
    reduced: isReduced,
    reason,
    voters,
    kept_votes: keptVotes,
  }
}
