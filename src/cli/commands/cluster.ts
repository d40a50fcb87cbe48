// The describe-cluster, drain-broker and remove-broker commands.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { BrokerInfo, ClusterInfo } from '../../client/api.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Alert } from '../../model/cluster/monitoring.ts'
import type { BrokerView, NodeRole } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { sleepUnlessInterrupted, UsageError } from '../failure.ts'
import { plural, showBytesCount } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { brokerNamed } from './broker-names.ts'
import { ifAvailable } from './broker-survey.ts'
import {
  addCanStopCommand,
  afterDrainsLine,
  marginFields,
  marginIfSupported,
  marginLine,
  showRisks,
} from './margin.ts'
import { SegmentCopies } from './segment-copies.ts'
import { issueWarnings, leaderless, unsettled } from './settled.ts'

/**
 * How long the cluster must stay settled. It can look settled between rebalancing steps (500 ms
 * apart) and before a coordinator's alerts arrive (every second).
 */
const STABLE_MS = 1500
/** Poll interval of `--wait`. */
const POLL_MS = 250
/** Interval between progress messages of `--wait`. */
const PROGRESS_MS = 2000

export function addClusterCommands(program: Command, context: () => CommandContext): void {
  program
    .command('describe-cluster')
    .description('show the brokers and what they hold')
    .option(
      '--wait <seconds>',
      'wait up to this long for the cluster to settle, and fail if it does not',
      wholeNumber(1),
    )
    .action(async ({ wait }: { readonly wait?: number }) => describeCluster(context(), wait))
  addCanStopCommand(program, context)
  program
    .command('drain-broker')
    .description(
      "move a broker's replicas to other brokers, and say what margin remains without it",
    )
    .argument('<broker>', 'its number, name or node id, as describe-cluster shows them')
    .option('--undo', 'stop draining and allow new replicas on the broker')
    .action((broker: string, { undo }: { readonly undo?: true }) =>
      setRole(context(), broker, undo === true ? 'member' : 'draining'),
    )
  program
    .command('remove-broker')
    .description('remove a broker permanently; its node id can never rejoin')
    .argument('<broker>', 'its number, name or node id, as describe-cluster shows them')
    .option('--yes', 'skip the confirmation prompt')
    .action(async (broker: string, { yes }: { readonly yes?: true }) => {
      const { confirm, signal, out } = context()
      if (yes !== true && confirm === undefined) {
        throw new UsageError(
          `remove-broker ${broker}: cannot ask for confirmation without a terminal; add --yes`,
        )
      }
      for (const loss of await lossesOf(context(), broker)) {
        out.warn(loss)
      }
      if (yes !== true && !(await confirm?.(`remove broker ${broker} permanently?`, signal))) {
        throw new Error(`broker ${broker} was not removed`)
      }
      await setRole(context(), broker, 'removed')
    })
}

const DONE: Readonly<Record<NodeRole, string>> = {
  member: 'is a member again',
  draining: 'is draining: describe-cluster shows what it still holds',
  removed:
    'is permanently removed: its replicas move to other brokers, and it then shuts down if it is running',
}

/** Warnings about data that removing the broker could lose. */
async function lossesOf(context: CommandContext, named: string): Promise<readonly string[]> {
  const { client, call } = context
  const { brokers } = await client.admin().describeCluster(call)
  const { nodeId, nodeNumber, state, role } = brokerNamed(named, brokers)
  const losses: string[] = []
  if (state === 'alive' && role === 'member') {
    losses.push(`broker ${nodeNumber} is alive and was not drained; run drain-broker first`)
  }
  const unreplicated = await countUnreplicatedTopics(context, nodeId)
  if (unreplicated === undefined) {
    losses.push(
      'metadata is unavailable or too large, so records stored only on this broker cannot be identified',
    )
  } else if (unreplicated > 0) {
    losses.push(
      `the records of ${plural(unreplicated, 'topic')} are stored on broker ${nodeNumber} alone, and are lost with it`,
    )
  }
  const { risks = [] } = (await ifAvailable(marginIfSupported(context, [nodeId]))) ?? {}
  const others = risks.filter(({ kind }) => kind !== 'single-replica')
  if (others.length > 0) losses.push(`without broker ${nodeNumber}, ${showRisks(others)}`)
  return losses
}

/** Counts topics with a segment only on this broker. Undefined if that cannot be told. */
async function countUnreplicatedTopics(
  { client, call }: CommandContext,
  nodeId: BrokerView['nodeId'],
): Promise<number | undefined> {
  try {
    const topics = await client.admin().describeTopics(undefined, call)
    if (topics.some(({ isPartial }) => isPartial)) return undefined
    const segments = topics.map(({ ranges }) => ranges.flatMap((range) => range.segments))
    return segments.filter((all) =>
      all.some(({ replicas }) => replicas.length === 1 && replicas[0] === nodeId),
    ).length
  } catch (error) {
    if (!(error instanceof EastGuardError) || !error.retriable) throw error
    return undefined
  }
}

async function setRole(context: CommandContext, named: string, role: NodeRole): Promise<void> {
  const { out, client, call } = context
  const { brokers } = await client.admin().describeCluster(call)
  const broker = brokerNamed(named, brokers)
  await client.admin().setBrokerRole(broker.nodeId, role, call)
  const { nodeId, nodeNumber, displayName } = broker
  for (const other of brokers) {
    const isDown = other.state === 'dead' || other.state === 'left'
    if (role === 'member' || other === broker || other.role !== 'member' || !isDown) continue
    out.warn(
      `broker ${other.nodeNumber} is down; moving the replicas may have to wait until it is started or removed`,
    )
  }
  if (out.json) await out.document({ node_id: nodeId, node_number: nodeNumber, role })
  else await out.line(`broker ${nodeNumber} (${displayName || nodeId}) ${DONE[role]}`)
  // The role has changed, so a failure to measure must not fail the command.
  const margin = role === 'member' ? undefined : await ifAvailable(marginIfSupported(context))
  if (margin !== undefined) out.note(afterDrainsLine(margin))
}

interface Status {
  readonly info: ClusterInfo
  readonly margin: Margin | undefined
  /** Why the cluster is not settled. */
  readonly reasons: readonly string[]
}

async function describeCluster(context: CommandContext, waitS: number = 0): Promise<void> {
  const { client, call } = context
  const status =
    waitS === 0
      ? await statusOf(context, await client.admin().describeCluster(call))
      : await settledWithin(context, waitS * 1000)
  await show(context, status)
  const { reasons, margin } = status
  if (margin !== undefined && margin.keptVotes > 0) context.out.warn(afterDrainsLine(margin))
  if (waitS > 0 && reasons.length > 0) {
    throw new EastGuardError(
      'TIMEOUT',
      `the cluster has not settled within ${waitS} s: ${reasons.join('; ')}`,
    )
  }
}

/** Adds the plan of the shards, the progress of drains and degraded brokers, which ClusterInfo does not show. */
async function statusOf(context: CommandContext, info: ClusterInfo): Promise<Status> {
  const { client, call } = context
  const margin = await ifAvailable(marginIfSupported(context))
  const leaving = info.brokers
    .filter(
      ({ role, state, shards }) =>
        role !== 'member' && state === 'alive' && (shards === 0 || margin?.movingShards === 0),
    )
    .map(({ nodeNumber }) => String(nodeNumber))
  const lacksReplicas = info.underReplicated > 0
  let alerts: readonly Alert[] = []
  if (leaving.length > 0) alerts = await ifSupported(client.admin().listAlerts(call))
  else if (lacksReplicas) alerts = (await ifAvailable(client.admin().listAlerts(call))) ?? []
  const causes = alerts.filter(({ name, subject }) =>
    name === 'BrokerDegraded'
      ? lacksReplicas
      : name === 'DrainStalled' && leaving.includes(subject),
  )
  const reasons = [
    ...unsettled(info, margin),
    ...causes.flatMap(({ message }) => message.split('; ')),
  ]
  return { info, margin, reasons: [...new Set(reasons)] }
}

/** Empty if the broker's release lacks the operation. */
async function ifSupported<T>(list: Promise<readonly T[]>): Promise<readonly T[]> {
  try {
    return await list
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'UNKNOWN_OPERATION') return []
    throw error
  }
}

/** Polls until the cluster stays settled or the timeout expires, and returns its last state. */
async function settledWithin(context: CommandContext, withinMs: number): Promise<Status> {
  const { signal, out } = context
  const deadline = performance.now() + withinMs
  let stillSince = performance.now()
  let reportAt = stillSince
  let shares = ''
  const copies = new SegmentCopies(context)
  for (;;) {
    const info = await describeWhenReachable(context, deadline)
    const status = await statusOf(context, info)
    let { reasons } = status
    const now = performance.now()
    const [before, held] = [shares, info.brokers.map((broker) => [broker.shards, broker.leads])]
    shares = held.join()
    if (shares !== before || reasons.length > 0) {
      stillSince = now
      copies.reset()
    }
    if (now >= deadline || now - stillSince >= STABLE_MS) {
      if (reasons.length === 0) reasons = await copies.check(info)
      if (now >= deadline || reasons.length === 0) return { ...status, reasons }
    }
    if (reasons.length > 0 && now >= reportAt) {
      reportAt = now + PROGRESS_MS
      out.note(`waiting: ${reasons.join('; ')}`)
    }
    await sleepUnlessInterrupted(POLL_MS, signal)
  }
}

/** After a restart, brokers refuse clients until they have recovered. */
async function describeWhenReachable(
  { client, call, signal, out }: CommandContext,
  deadline: number,
): Promise<ClusterInfo> {
  for (;;) {
    try {
      return await client.admin().describeCluster(call)
    } catch (error) {
      const isRetriable = error instanceof EastGuardError && error.retriable
      if (!isRetriable || performance.now() >= deadline) throw error
      out.note(`waiting: ${error.message}`)
      await sleepUnlessInterrupted(POLL_MS, signal)
    }
  }
}

function statusText({ state, role, diskFull }: BrokerInfo, isDegraded: boolean): string {
  const faults = [diskFull ? 'disk full' : '', isDegraded ? 'degraded' : '']
  return [state, role === 'member' ? '' : role, ...faults].filter((word) => word !== '').join(', ')
}

function usageFields(usage: BrokerUsage | undefined): Record<string, number | null> {
  return {
    ranges_led: usage?.rangesLed ?? null,
    open_replicas: usage?.openReplicas ?? null,
    stored_bytes: usage?.storedBytes ?? null,
    write_bytes_per_second: usage?.writeBytesPerSecond ?? null,
  }
}

function usageCells(usage: BrokerUsage | undefined): readonly (number | string)[] {
  const stored = usage?.storedBytes === undefined ? '-' : showBytesCount(usage.storedBytes)
  return [usage?.rangesLed ?? '-', usage?.openReplicas ?? '-', stored]
}

async function show(context: CommandContext, { info, margin, reasons }: Status): Promise<void> {
  const { out, client, call } = context
  const usages = await ifSupported(client.admin().describeUsage(call))
  const usage = new Map(usages.map((broker) => [broker.nodeId, broker]))
  const alerts = (await ifAvailable(ifSupported(client.admin().listAlerts(call)))) ?? []
  const isDegraded = ({ nodeNumber }: BrokerInfo): boolean =>
    alerts.some(({ name, subject }) => name === 'BrokerDegraded' && subject === String(nodeNumber))
  if (out.json) {
    await out.document({
      cluster_id: info.clusterId,
      node_id: info.nodeId,
      broker_version: info.brokerVersion,
      topics: info.topics,
      ranges: info.ranges,
      segments: info.segments,
      shards: info.shards,
      shards_led: info.shardsLed,
      under_replicated: info.underReplicated,
      unavailable: info.unavailable,
      issues: info.issues.map((issue) => ({ ...issue })),
      settled: reasons.length === 0,
      unsettled: reasons,
      margin: marginFields(margin),
      brokers: info.brokers.map((broker) => ({
        node_id: broker.nodeId,
        node_number: broker.nodeNumber,
        display_name: broker.displayName,
        host: broker.host,
        client_port: broker.clientPort,
        state: broker.state,
        role: broker.role,
        host_label: broker.hostLabel,
        rack_label: broker.rackLabel,
        shards: broker.shards,
        leads: broker.leads,
        // Version and disk usage are known only for the responding broker.
        version: broker.version === '' ? null : broker.version,
        disk_total_bytes: broker.diskTotalBytes === 0 ? null : broker.diskTotalBytes,
        disk_free_bytes: broker.diskTotalBytes === 0 ? null : broker.diskFreeBytes,
        disk_full: broker.diskFull,
        degraded: isDegraded(broker),
        ...usageFields(usage.get(broker.nodeId)),
      })),
    })
    return
  }
  await out.line(
    `cluster ${info.clusterId}: ${plural(info.topics, 'topic')}, ${plural(info.ranges, 'range')}, ${plural(info.segments, 'segment')}`,
  )
  const hasZones = info.brokers.some(({ rackLabel }) => rackLabel !== '')
  await out.table(
    [
      'node',
      'name',
      'address',
      'state',
      'shards',
      'leads',
      'ranges led',
      'replicas',
      'stored',
      ...(hasZones ? ['zone'] : []),
      'node id',
    ],
    info.brokers.map((broker) => [
      broker.nodeNumber,
      broker.displayName || '-',
      broker.host === '' ? '-' : `${broker.host}:${broker.clientPort}`,
      statusText(broker, isDegraded(broker)),
      broker.shards,
      broker.leads,
      ...usageCells(usage.get(broker.nodeId)),
      ...(hasZones ? [broker.rackLabel || '-'] : []),
      broker.nodeId,
    ]),
  )
  if (info.shardsLed < info.shards) {
    const which = leaderless(info.shards - info.shardsLed, info.shards)
    out.warn(
      `${which}: requests for their topics fail with METADATA_UNAVAILABLE until a majority of their replicas is up, and the totals may leave them out; if their disks are gone for good, see docs/operate/recover-metadata.md`,
    )
  }
  for (const warning of issueWarnings(info.issues)) out.warn(warning)
  const more = info.unavailable + info.underReplicated - info.issues.length
  if (more > 0) out.note(`and ${plural(more, 'range')} more`)
  if (margin !== undefined) await out.line(marginLine(margin))
  await out.line(reasons.length === 0 ? 'settled' : `not settled: ${reasons.join('; ')}`)
}
