// The commands that recover a cluster from the permanent loss of brokers.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { ClusterInfo } from '../../client/api.ts'
import { RECOVERY_RUNBOOK, type RecoveryReport } from '../../model/cluster/recovery.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { NO_DEADLINE_MS } from '../../model/topic/removal.ts'
import { OFFSETS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import type { CommandContext } from '../context.ts'
import { type Json, type Output, plural } from '../output.ts'
import { requireConsent } from './consent.ts'
import { recordJson } from './consume.ts'

const LOSSES_SHOWN = 50
const TOPICS_NAMED = 10

interface Flags {
  readonly yes?: true
  readonly dryRun?: true
}

export function addRecoveryCommands(program: Command, context: () => CommandContext): void {
  program
    .command('recover-metadata')
    .description(
      'give up lost brokers for good, and restart the shards that they left without a majority',
    )
    .argument('<brokers...>', 'the number, name or node id of one broker of each lost server')
    .option('--dry-run', 'only show what would be recovered and lost')
    .option('--yes', 'confirm that the brokers are switched off and will not return')
    .action((brokers: readonly string[], flags: Flags) => recover(context(), brokers, flags))
  program
    .command('export-orphans')
    .description('print the records that a recovery left outside their topics, as JSON lines')
    .action(() => exportOrphans(context()))
  program
    .command('resume-collection')
    .description('let brokers delete data again after a recovery, including orphaned records')
    .option('--yes', 'skip the confirmation prompt')
    .action((flags: Flags) => resumeCollection(context(), flags))
}

async function recover(
  context: CommandContext,
  names: readonly string[],
  flags: Flags,
): Promise<void> {
  const { client, out, signal } = context
  const cluster = await reachSurvivor(context)
  const preview = await client.admin().recoverMetadata(names, { signal, dryRun: true })
  if (!out.json) await show(out, preview)
  if (preview.isNeeded) warnOfUnknownAddresses(out, preview, cluster)
  if (flags.dryRun || !preview.isNeeded) {
    if (out.json) await out.document(documentOf(preview, false))
    return
  }
  const lost = showBrokers(preview)
  await requireConsent(
    context,
    flags,
    `are these brokers switched off, never to return with their data: ${lost}?`,
  )
  const result = await client.admin().recoverMetadata(
    preview.brokers.map(({ nodeId }) => nodeId),
    { signal },
  )
  // A request that was retried reports only the shards that its last attempt restarted.
  const shards = new Map([...preview.shards, ...result.shards].map((each) => [each.shard, each]))
  const report = { ...result, isNeeded: true, shards: [...shards.values()] }
  if (out.json) return await out.document(documentOf(report, true))
  if (JSON.stringify(report.losses) !== JSON.stringify(preview.losses)) {
    await out.line('the losses have changed since the preview')
    await showLosses(out, report)
  }
  await out.line(`the metadata is recovered, and these brokers are removed: ${lost}`)
  const exporting = report.orphanedSegments > 0 ? 'run export-orphans, ' : ''
  out.note(
    `next: start empty brokers in their place, ${exporting}check users and policies, and run resume-collection; see ${RECOVERY_RUNBOOK}`,
  )
}

/** Fails early, where the recovery's own call would keep trying for minutes. */
async function reachSurvivor({ client, call }: CommandContext): Promise<ClusterInfo> {
  try {
    return await client.admin().describeCluster(call)
  } catch (cause) {
    if (!(cause instanceof EastGuardError) || !(cause.retriable || cause.code === 'TIMEOUT'))
      throw cause
    throw new EastGuardError(cause.code, cause.message, {
      cause,
      hint: `give a surviving broker as --seeds; if it waits for a metadata quorum, restart it with --metadata-recovery=on; see ${RECOVERY_RUNBOOK}`,
    })
  }
}

/** A survivor that has restarted has forgotten the addresses at which the client would look for them. */
function warnOfUnknownAddresses(out: Output, report: RecoveryReport, cluster: ClusterInfo): void {
  const known = new Set(cluster.brokers.flatMap(({ nodeId, host }) => (host === '' ? [] : nodeId)))
  const brokers = report.brokers.filter(({ nodeId }) => !known.has(nodeId))
  if (brokers.length === 0) return
  out.warn(
    `the survivors do not know the addresses of ${showBrokers({ brokers })}, so only the seeds were asked whether those brokers still run; make sure that --seeds includes their addresses`,
  )
}

function showBrokers({ brokers }: Pick<RecoveryReport, 'brokers'>): string {
  return brokers
    .map(({ nodeId, nodeNumber, name }) => `${nodeNumber} (${name || nodeId})`)
    .join(', ')
}

async function show(out: Output, report: RecoveryReport): Promise<void> {
  const { isNeeded, shards, losses, orphanedSegments } = report
  if (isNeeded) {
    const topics = shards.reduce((sum, shard) => sum + shard.topics, 0)
    await out.line(`lost brokers: ${showBrokers(report)}`)
    const isCounted = shards.every(({ source }) => source === 'current')
    await out.line(
      `metadata shards without a majority: ${shards.length}, with ${plural(topics, 'topic')}${isCounted ? '' : ' that the survivors know of'}`,
    )
  } else {
    await out.line('nothing to recover: every shard has a majority, and no further segment is lost')
    out.note(
      'if describe-cluster still lists a dead broker as a member, run remove-broker with its number; a replacement may have its name',
    )
  }
  if (!isNeeded && losses.length > 0) await out.line('these offsets were lost earlier:')
  if (isNeeded || losses.length > 0) await showLosses(out, report)
  if (orphanedSegments > 0)
    await out.line(`segments whose records only export-orphans can read: ${orphanedSegments}`)
  if (isNeeded) for (const warning of warningsOf(report)) out.warn(warning)
}

async function showLosses(out: Output, report: RecoveryReport): Promise<void> {
  const { shards, losses, omittedLosses } = report
  if (losses.length === 0 && shards.length > 0)
    return await out.line('the survivors know of no lost records, but may have missed some')
  if (losses.length === 0) return await out.line('every segment has a copy')
  if (losses.length + omittedLosses > LOSSES_SHOWN) {
    await out.table(['topic', 'partitions', 'lost records', 'unknown ends'], lossesByTopic(losses))
    await out.line(
      'an unknown end is a gap in the offsets, which may hide any number of further records',
    )
    if (omittedLosses > 0) out.warn(`the report lacks ${plural(omittedLosses, 'further span')}`)
    return await out.line('--json lists the spans of lost offsets')
  }
  await out.table(
    ['topic', 'partition', 'lost from offset', 'records', 'continues at'],
    losses.map(({ topic, partition, offset, nextOffset, isExact }) => [
      topic,
      partition,
      offset,
      isExact ? nextOffset - offset : 'unknown',
      nextOffset,
    ]),
  )
}

/** System topics come last. */
function lossesByTopic(losses: RecoveryReport['losses']): (string | number)[][] {
  const topics = new Map<string, { partitions: Set<number>; records: number; ends: number }>()
  for (const { topic, partition, offset, nextOffset, isExact } of losses) {
    const sums = topics.get(topic) ?? { partitions: new Set(), records: 0, ends: 0 }
    topics.set(topic, sums)
    sums.partitions.add(partition)
    if (isExact) sums.records += nextOffset - offset
    else sums.ends++
  }
  return [...topics]
    .sort(([a], [b]) => Number(isSystemTopic(a)) - Number(isSystemTopic(b)))
    .map(([topic, { partitions, records, ends }]) => [
      topic,
      partitions.size,
      ends === 0 ? records : `${records} or more`,
      ends,
    ])
}

function* warningsOf({ shards, losses }: RecoveryReport): Generator<string> {
  if (shards.length > 0)
    yield `changes ${since(shards)} may be missing: records, committed offsets, topics, added partitions and policies`
  const access = shards.filter(({ shard }) => shard === CLUSTER_SHARD)
  if (access.length > 0)
    yield `changes of users, grants and tokens ${since(access)} may be undone: revoked grants and tokens, deleted users and old passwords may work again`
  for (const [source, what] of [
    ['outdated', 'only an old copy'],
    ['none', 'no copy'],
  ]) {
    const count = shards.filter((shard) => shard.source === source).length
    if (count > 0)
      yield `the survivors have ${what} of ${plural(count, 'shard')}, so topics may be missing; a backup can restore them`
  }
  if (shards.some(({ shard, source }) => shard === 0 && source === 'outdated'))
    yield 'the copy of the users and grants is old too, so check all of them'
  const stateless = losses.filter(({ isStateLost }) => isStateLost)
  const topics = stateless.filter(({ topic, offset }) => offset > 0 && !isSystemTopic(topic))
  if (topics.length > 0)
    yield `in ${showTopics(topics)}, transactional records before a gap may lose their outcome, and can then be read only with --isolation read-uncommitted`
  const lostEnd = (name: string): boolean => stateless.some(({ topic }) => topic === name)
  if (lostEnd(OFFSETS_TOPIC)) yield 'some consumer groups may lose their committed offsets'
  if (lostEnd(TRANSACTIONS_TOPIC))
    yield 'unfinished transactions are forgotten, and need abort-transaction'
}

/** The earliest of the shards' times. Undefined if there is no shard, or a time is not known. */
function missingSinceMs(shards: RecoveryReport['shards']): number | undefined {
  const timeMs = Math.min(...shards.map(({ completeAsOfMs = Number.NaN }) => completeAsOfMs))
  return Number.isFinite(timeMs) ? timeMs : undefined
}

function since(shards: RecoveryReport['shards']): string {
  const timeMs = missingSinceMs(shards)
  if (timeMs === undefined) return 'of any age'
  return `since ${new Date(timeMs).toISOString().replace(/\.\d+/, '')}`
}

function showTopics(losses: RecoveryReport['losses']): string {
  const names = [...new Set(losses.map(({ topic }) => topic))]
  const others = names.splice(TOPICS_NAMED).length
  return names.join(', ') + (others > 0 ? ` and ${plural(others, 'other topic')}` : '')
}

function documentOf(report: RecoveryReport, recovered: boolean): Json {
  return {
    needed: report.isNeeded,
    recovered,
    brokers: report.brokers.map(({ nodeId, nodeNumber, name }) => ({
      node_id: nodeId,
      number: nodeNumber,
      name,
    })),
    missing_since_ms: missingSinceMs(report.shards) ?? null,
    shards: report.shards.map(({ completeAsOfMs, ...shard }) => ({
      ...shard,
      complete_as_of_ms: completeAsOfMs ?? null,
    })),
    losses: report.losses.map(({ nextOffset, isExact, isStateLost, ...loss }) => ({
      ...loss,
      next_offset: nextOffset,
      exact: isExact,
      state_lost: isStateLost,
    })),
    omitted_losses: report.omittedLosses,
    orphaned_segments: report.orphanedSegments,
    warnings: report.isNeeded ? [...warningsOf(report)] : [],
  }
}

async function exportOrphans({ client, call, out }: CommandContext): Promise<void> {
  let count = 0
  let isComplete = true
  for await (const { topic, topicId, records, isTransactional, damage } of client
    .admin()
    .readOrphanedRecords(call)) {
    if (damage !== undefined) out.warn(`topic ${topic || topicId}: ${damage}`)
    isComplete &&= damage === undefined
    count += records.length
    for (const record of records)
      await out.document({
        ...recordJson(record),
        topic_id: topicId,
        transactional: isTransactional,
      })
  }
  out.note(`exported ${plural(count, 'record')}`)
  if (!isComplete) throw new Error('some orphaned records are damaged and were not exported')
}

async function resumeCollection(context: CommandContext, flags: Flags): Promise<void> {
  const { client, call, out } = context
  for (const { topic, kind, deadlineMs } of (await client.admin().listRemovals(call)).removals) {
    const removal = `the ${kind === 'deletion' ? kind : 'change of policy'} of ${topic}`
    out.warn(
      deadlineMs >= NO_DEADLINE_MS
        ? `${removal} may be a mistake or already undone, so its records are kept until you run 'eg-cli undo ${topic}' or 'eg-cli purge ${topic}'`
        : `${removal} will take effect, unless you first run: eg-cli undo ${topic}`,
    )
  }
  await requireConsent(
    context,
    flags,
    'delete orphaned records, the uploads of missing topics and segments, and expired records and backups?',
  )
  await client.admin().resumeCollection(call)
  await (out.json ? out.document({ resumed: true }) : out.line('garbage collection has resumed'))
}
