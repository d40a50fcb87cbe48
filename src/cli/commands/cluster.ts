// The describe-cluster command, and those that go with it.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { BrokerInfo, ClusterInfo } from '../../client/api.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Alert } from '../../model/cluster/monitoring.ts'
import { groupedByServer, serverName, unitAmong } from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'
import { sleepUnlessInterrupted } from '../failure.ts'
import { plural, showBytesCount } from '../output.ts'
import { CLUSTER_STABLE_MS, CLUSTER_WAIT_POLL_MS, WAIT_PROGRESS_MS } from '../timings.ts'
import { wholeNumber } from './arguments.ts'
import { ifAvailable } from './broker-survey.ts'
import { keysByBroker, keyWarnings } from './cluster-keys.ts'
import { addDecommissionCommand } from './decommission.ts'
import {
  addCanStopCommand,
  afterDrainsLine,
  marginFields,
  marginIfAvailable,
  marginLine,
} from './margin.ts'
import { moveFields, movesIfAvailable, progressLine, withProgress } from './moves.ts'
import { addRoleCommands } from './roles.ts'
import { addRollingRestartCommand } from './rolling-restart.ts'
import { SegmentCopies } from './segment-copies.ts'
import { type Core, withServers } from './servers.ts'
import { awaitedChange, issueWarnings, leaderless, unsettled } from './settled.ts'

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
  addRoleCommands(program, context)
  addRollingRestartCommand(program, context)
  addDecommissionCommand(program, context)
}

interface Status {
  readonly info: ClusterInfo
  /** Those of `info`, with their servers. */
  readonly brokers: readonly Core[]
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
  const { reasons, margin, brokers } = status
  if (margin !== undefined && margin.keptVotes > 0)
    context.out.warn(afterDrainsLine(margin, unitAmong(brokers)))
  if (waitS > 0 && reasons.length > 0) {
    throw new EastGuardError(
      'TIMEOUT',
      `the cluster has not settled within ${waitS} s: ${reasons.join('; ')}`,
      {
        hint: 'start any broker that is down and remove other causes, or allow more time with --wait',
      },
    )
  }
}

/** Adds the plan of the shards, the progress of drains and degraded brokers, which ClusterInfo does not show. */
async function statusOf(context: CommandContext, info: ClusterInfo): Promise<Status> {
  const { client, call } = context
  const margin = await marginIfAvailable(context)
  const brokers = groupedByServer(
    (await ifAvailable(withServers(context, info.brokers))) ?? info.brokers,
  )
  const leaving = info.brokers
    .filter(
      ({ role, state, shards }) =>
        role !== 'member' && state === 'alive' && (shards === 0 || margin?.movingShards === 0),
    )
    .map(({ nodeNumber }) => String(nodeNumber))
  const lacksReplicas = info.underReplicated > 0
  let alerts: readonly Alert[] = []
  if (leaving.length > 0) alerts = await client.admin().listAlerts(call)
  else if (lacksReplicas) alerts = (await ifAvailable(client.admin().listAlerts(call))) ?? []
  const causes = alerts.filter(({ name, subject }) =>
    name === 'BrokerDegraded'
      ? lacksReplicas
      : name === 'DrainStalled' && leaving.includes(subject),
  )
  const reasons = [
    ...unsettled({ ...info, brokers }, margin),
    ...causes.flatMap(({ message }) => message.split('; ')),
  ]
  return { info, brokers, margin, reasons: [...new Set(reasons)] }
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
    if (now >= deadline || now - stillSince >= CLUSTER_STABLE_MS) {
      if (reasons.length === 0) reasons = await copies.check(info)
      if (now >= deadline || reasons.length === 0) return { ...status, reasons }
    }
    if (reasons.length > 0 && now >= reportAt) {
      reportAt = now + WAIT_PROGRESS_MS
      out.note(
        `waiting for ${awaitedChange(info)}: ${await withProgress(context, reasons.join('; '))}`,
      )
    }
    await sleepUnlessInterrupted(CLUSTER_WAIT_POLL_MS, signal)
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
      out.note(`waiting for a broker to become ready: ${error.message}`)
      await sleepUnlessInterrupted(CLUSTER_WAIT_POLL_MS, signal)
    }
  }
}

function statusText({ state, role, diskFull }: BrokerInfo, isDegraded: boolean): string {
  const faults = [diskFull ? 'disk full' : '', isDegraded ? 'degraded' : '']
  return [state, role === 'member' ? '' : role, ...faults].filter((word) => word !== '').join(', ')
}

function brokerFields(broker: Core): Record<string, string | number | boolean | null> {
  return {
    node_id: broker.nodeId,
    node_number: broker.nodeNumber,
    display_name: broker.displayName,
    ...(broker.serverId !== undefined && {
      server_id: broker.serverId,
      core: broker.core ?? 1,
    }),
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
  }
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

async function show(
  context: CommandContext,
  { info, brokers, margin, reasons }: Status,
): Promise<void> {
  const { out, client, call } = context
  const usages = await client.admin().describeUsage(call)
  const usage = new Map(usages.map((broker) => [broker.nodeId, broker]))
  const [alerts = [], keys, moves] = await Promise.all([
    ifAvailable(client.admin().listAlerts(call)),
    keysByBroker(context),
    movesIfAvailable(context),
  ])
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
      moves: moveFields(moves),
      brokers: brokers.map((broker) => ({
        ...brokerFields(broker),
        degraded: isDegraded(broker),
        cluster_keys: keys.get(broker.nodeId)?.clusterKeys ?? null,
        cluster_key_file: keys.get(broker.nodeId)?.keyFile ?? null,
        ...usageFields(usage.get(broker.nodeId)),
      })),
    })
    return
  }
  await out.line(
    `cluster ${info.clusterId}: ${plural(info.topics, 'topic')}, ${plural(info.ranges, 'range')}, ${plural(info.segments, 'segment')}`,
  )
  const unit = unitAmong(brokers)
  const hasZones = info.brokers.some(({ rackLabel }) => rackLabel !== '')
  await out.table(
    [
      ...(unit === 'server' ? ['server'] : []),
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
      ...(keys.size > 0 ? ['cluster keys'] : []),
      'node id',
    ],
    brokers.map((broker) => [
      ...(unit === 'server' ? [serverName(broker, brokers)] : []),
      broker.nodeNumber,
      broker.displayName || '-',
      broker.host === '' ? '-' : `${broker.host}:${broker.clientPort}`,
      statusText(broker, isDegraded(broker)),
      broker.shards,
      broker.leads,
      ...usageCells(usage.get(broker.nodeId)),
      ...(hasZones ? [broker.rackLabel || '-'] : []),
      ...(keys.size > 0 ? [keys.get(broker.nodeId)?.clusterKeys.join(', ') ?? '-'] : []),
      broker.nodeId,
    ]),
  )
  warnOfLeaderless(context, info)
  for (const warning of [...issueWarnings(info.issues), ...keyWarnings(keys, brokers)])
    out.warn(warning)
  const more = info.unavailable + info.underReplicated - info.issues.length
  if (more > 0) out.note(`and ${plural(more, 'range')} more`)
  const progress = progressLine(moves)
  if (progress !== undefined) await out.line(progress)
  if (margin !== undefined) await out.line(marginLine(margin, unit))
  await out.line(reasons.length === 0 ? 'settled' : `not settled: ${reasons.join('; ')}`)
}

function warnOfLeaderless({ out }: CommandContext, info: ClusterInfo): void {
  if (info.shardsLed >= info.shards) return
  const which = leaderless(info.shards - info.shardsLed, info.shards)
  out.warn(
    `${which}: requests for their topics fail with METADATA_UNAVAILABLE until a majority of their replicas is up, and the totals may leave them out; if their disks are gone for good, see docs/operate/disaster.md#recover-from-a-lost-majority`,
  )
}
