// The admin client. Each call goes to any broker and is retried until its deadline.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn, sleep } from '../../base/timing.ts'
import { FORCE_END_DRY_RUN } from '../../model/cluster/admin.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import { type ClusterConfig, checkConfigChanges } from '../../model/cluster/config.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Alert, EventLoopTime } from '../../model/cluster/monitoring.ts'
import type { Moves } from '../../model/cluster/moves.ts'
import type { RegisteredBroker } from '../../model/cluster/processes.ts'
import type { RestartClaim, RestartLockHolder } from '../../model/cluster/restart-lock.ts'
import type { BrokerCore } from '../../model/cluster/servers.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import type { GroupProgress, GroupSummary } from '../../model/group/summary.ts'
import type { NodeId } from '../../model/ids.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { checkKeysMayMove } from '../../model/topic/added-partitions.ts'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import type { BrokerView, NodeRole, RangeView, TopicView } from '../../model/topic/metadata.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import type { PendingRemoval, PendingRemovals } from '../../model/topic/removal.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import {
  ASSIGNMENTS_TOPIC,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../model/topic/system-topics.ts'
import { checkTypedWindow } from '../../model/topic/typed-window.ts'
import { checkTransactionalId } from '../../model/transaction/types.ts'
import {
  describeCores,
  describeEventLoops,
  describeMargin,
  describeMoves,
  describeProcesses,
  describeUsage,
  drainBroker,
  forceEnd,
  listAlerts,
  lockRestarts,
  setBrokerRole,
  unlockRestarts,
} from '../../wire/native/cluster.ts'
import * as config from '../../wire/native/config.ts'
import {
  DESCRIBE_TOPICS_MAX,
  describeTopics,
  type TopicDescription,
} from '../../wire/native/describe-topics.ts'
import { listGroups } from '../../wire/native/groups.ts'
import type { Message } from '../../wire/native/message.ts'
import { compactTopic } from '../../wire/native/records.ts'
import {
  addPartitions,
  alterTopic,
  createTopic,
  deleteTopic,
  LIST_TOPICS_MAX,
  listTopics,
  resizeRanges,
} from '../../wire/native/topics.ts'
import * as transactions from '../../wire/native/transactions.ts'
import type {
  AddPartitionsOptions,
  Admin,
  CallOptions,
  ClusterInfo,
  CompactOptions,
  CreatedTopic,
  CreateTopicOptions,
  ForceableEnd,
  ListOffsetsOptions,
  OffsetAt,
  PartitionOffset,
  PolicyChanges,
  TrimmedPartition,
  TrimOptions,
} from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { BROKER_ATTEMPT_MS } from '../network/timings.ts'
import { highWatermarks, offsetsAt, recordEndsOf } from '../offsets/lookup.ts'
import {
  type Fields,
  invalidArgument,
  invalidType,
  objectArgument,
  optionalList,
  optionalObject,
  partitionsArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { signalOption, timeoutOption } from '../validation/call-options.ts'
import { checkNames } from '../validation/names.ts'
import {
  checkRole,
  checkTopicView,
  claimArgument,
  flagArgument,
  isolationArgument,
  nodeIdArgument,
  offsetAtArgument,
  policyArgument,
} from './arguments.ts'
import type { ConfigChanges } from './config-api.ts'
import { applyTrim, planTrim } from './delete-records.ts'
import { deleteGroup, describeGroup, readersAmong, resetOffsets } from './groups.ts'
import type {
  GroupDescription,
  OffsetReset,
  RecordLocation,
  ResetOffsetsOptions,
  ResetTarget,
  TopicReaders,
} from './groups-api.ts'
import { type Lookup, lookupsWithin } from './preview/lookup.ts'
import { previewDeletion, previewPolicy, previewTrim } from './preview/previews.ts'
import type { ChangeOptions, DryRunOptions, PolicyPreview, RemovalPreview } from './preview-api.ts'
import { ClusterRecovery } from './recovery.ts'
import { endRemoval, listRemovals } from './removals.ts'
import { scrubCluster } from './scrub.ts'
import type { ScrubOptions, ScrubReport } from './scrub-api.ts'
import { JOB_POLL_MS } from './timings.ts'
import type { TransactionInfo } from './transactions-api.ts'
import { addRecordRequest, describeProgress, retryAllRecords } from './waiting-records.ts'

const TOKEN_BYTES = 16
const CALL_OPTIONS: readonly (keyof CallOptions)[] = ['timeoutMs', 'signal']
const DRY_RUN_OPTIONS: readonly (keyof DryRunOptions)[] = [...CALL_OPTIONS, 'dryRun']
const CREATE_OPTIONS: readonly (keyof CreateTopicOptions)[] = [
  'policy',
  'ifNotExists',
  'timeoutMs',
  'signal',
]

export class ClusterAdmin extends ClusterRecovery implements Admin {
  async createTopic(name: string, options: CreateTopicOptions = {}): Promise<CreatedTopic> {
    checkTopicName(topicArgument(name))
    const input = optionalObject('the options argument of createTopic', options)
    checkNames('createTopic', input, CREATE_OPTIONS)
    const policy = policyArgument(optionalObject('the policy', input['policy']))
    const ifNotExists = flagArgument('ifNotExists', input['ifNotExists'])
    const deadline = this.deadlineOf(input)
    // All attempts share one idempotency token, so a retry gets the result of the first attempt.
    const token = toHex(this.cluster.ports.random.bytes(TOKEN_BYTES))
    const request = { name, token, ifNotExists, policy }
    const what = `creating topic '${name}'`
    const { created, topicId } = await this.change(what, createTopic, request, deadline)
    this.cluster.onTopicReplaced(name, topicId)
    const view = await this.describe(name, deadline)
    if (view.topicId !== topicId) {
      const message = `topic '${name}' was created, but another client has since deleted it`
      throw new EastGuardError('UNKNOWN_TOPIC', message, { detail: { topicId } })
    }
    return { ...view, created }
  }

  deleteTopic(name: string, options: DryRunOptions): Promise<RemovalPreview>
  deleteTopic(name: string, options?: ChangeOptions): Promise<void>
  async deleteTopic(name: string, options: unknown = {}): Promise<unknown> {
    const input = this.cluster.callOptions.check('deleteTopic', options, DRY_RUN_OPTIONS)
    const deadline = this.deadlineOf(input)
    topicArgument(name)
    if (!flagArgument('dryRun', input['dryRun'])) return await this.delete(name, deadline)
    return await previewDeletion(this.lookups(deadline), await this.describe(name, deadline))
  }

  private async delete(name: string, deadline: Deadline): Promise<void> {
    let retried = false
    const onRetry = (): void => {
      retried = true
    }
    const what = `deleting topic '${name}'`
    await this.cluster.checkSeeds(what, deadline)
    try {
      await this.cluster.call(what, deleteTopic, { name }, deadline, undefined, onRetry)
    } catch (error) {
      // UNKNOWN_TOPIC on a retry means that an earlier attempt deleted the topic.
      const isDeleted = error instanceof EastGuardError && error.code === 'UNKNOWN_TOPIC'
      if (!isDeleted || !retried) throw error
    }
    this.cluster.onTopicReplaced(name, 'deleted')
  }

  async listRemovals(
    options: CallOptions & { readonly topic?: string } = {},
  ): Promise<PendingRemovals> {
    const input = optionalObject('the options argument of listRemovals', options)
    checkNames('listRemovals', input, [...CALL_OPTIONS, 'topic'])
    const topic = input['topic'] === undefined ? undefined : topicArgument(input['topic'])
    return listRemovals(this.cluster, topic, this.deadlineOf(input))
  }

  async undoRemoval(topic: string, options: CallOptions = {}): Promise<PendingRemoval> {
    const deadline = this.changeDeadline('undoRemoval', options)
    return endRemoval(this.cluster, topicArgument(topic), 'undo', deadline)
  }

  async purgeRemoval(topic: string, options: CallOptions = {}): Promise<PendingRemoval> {
    const deadline = this.changeDeadline('purgeRemoval', options)
    return endRemoval(this.cluster, topicArgument(topic), 'purge', deadline)
  }

  alterTopic(name: string, changes: PolicyChanges, options: DryRunOptions): Promise<PolicyPreview>
  alterTopic(name: string, changes: PolicyChanges, options?: ChangeOptions): Promise<TopicView>
  async alterTopic(
    name: string,
    changes: PolicyChanges,
    options: unknown = {},
  ): Promise<PolicyPreview | TopicView> {
    const request = { name: topicArgument(name), changes: policyArgument(changes) }
    const input = this.cluster.callOptions.check('alterTopic', options, DRY_RUN_OPTIONS)
    const deadline = this.deadlineOf(input)
    if (flagArgument('dryRun', input['dryRun'])) {
      const topic = await this.describe(name, deadline)
      const nowMs = this.cluster.ports.clock.wall()
      return await previewPolicy(this.lookups(deadline), topic, request.changes, nowMs)
    }
    const what = `altering topic '${name}'`
    await this.change(what, alterTopic, request, deadline)
    return this.describe(name, deadline)
  }

  async addPartitions(
    name: string,
    partitions: number,
    options: AddPartitionsOptions = {},
  ): Promise<TopicView> {
    const input = this.cluster.callOptions.check('addPartitions', options, [
      ...CALL_OPTIONS,
      'moveKeys',
    ])
    const deadline = this.deadlineOf(input)
    const request = {
      name: topicArgument(name),
      partitions: wholeArgument('partitions', partitions),
    }
    const what = `adding partitions to '${name}'`
    if (!flagArgument('moveKeys', input['moveKeys'])) {
      await this.cluster.checkSeeds(what, deadline)
      checkKeysMayMove(await this.describe(name, deadline), request.partitions, 'moveKeys: true')
    }
    await this.change(what, addPartitions, request, deadline)
    this.cluster.forgetTopic(name)
    return this.describe(name, deadline)
  }

  async describeTopic(name: string, options: CallOptions = {}): Promise<TopicView> {
    return this.describe(topicArgument(name), this.deadline('describeTopic', options))
  }

  async describeReplicas(
    topic: TopicView,
    options: CallOptions = {},
  ): Promise<ReadonlyMap<NodeId, TopicView>> {
    checkTopicView(topic)
    return queryReplicas(this.cluster, topic, this.deadline('describeReplicas', options))
  }

  async describeTopics(
    names?: readonly string[],
    options: CallOptions = {},
  ): Promise<readonly TopicView[]> {
    const deadline = this.deadline('describeTopics', options)
    const named = optionalList(names, topicArgument)
    const all = named ?? (await this.names(deadline))
    const views: TopicView[] = []
    for (let at = 0; at < all.length; at += DESCRIBE_TOPICS_MAX) {
      const request = { names: all.slice(at, at + DESCRIBE_TOPICS_MAX), brief: false }
      const answer = await this.cluster.call('describing topics', describeTopics, request, deadline)
      for (const found of answer.topics) {
        // A topic that did not fit beside the others may fit alone.
        const item =
          'topic' in found && found.brief
            ? await this.describeOne(found.topic.name, deadline)
            : found
        if (!('error' in item)) views.push(item.topic)
        // When describing all topics, skip those deleted since they were listed.
        else if (named !== undefined) throw new EastGuardError(item.error, item.message)
      }
    }
    return views
  }

  async listTopics(
    options: CallOptions & { readonly internal?: boolean } = {},
  ): Promise<readonly string[]> {
    const input = this.cluster.callOptions.read('listTopics', options, [
      ...CALL_OPTIONS,
      'internal',
    ])
    const deadline = this.deadlineOf(input)
    if (!flagArgument('internal', input['internal'])) return this.names(deadline)
    const request = { names: [ASSIGNMENTS_TOPIC, OFFSETS_TOPIC, TRANSACTIONS_TOPIC], brief: true }
    const { topics } = await this.cluster.call('listing topics', describeTopics, request, deadline)
    const system = topics.flatMap((item) => ('error' in item ? [] : item.topic.name))
    return [...system, ...(await this.names(deadline))].sort()
  }

  async listGroups(options: CallOptions = {}): Promise<readonly GroupSummary[]> {
    const deadline = this.deadline('listGroups', options)
    return (await this.cluster.call('listing groups', listGroups, {}, deadline)).groups
  }

  async listReaders(topic: string, options: CallOptions = {}): Promise<TopicReaders> {
    const name = topicArgument(topic)
    const deadline = this.deadline('listReaders', options)
    return readersAmong(this.cluster, await this.listGroups(options), name, deadline)
  }

  async describeGroup(group: string, options: CallOptions = {}): Promise<GroupDescription> {
    return describeGroup(this.cluster, group, this.deadline('describeGroup', options))
  }

  async describeProgress(group: string, options: CallOptions = {}): Promise<GroupProgress> {
    return describeProgress(this.cluster, group, this.deadline('describeProgress', options))
  }

  async retryAllRecords(group: string, options: CallOptions = {}): Promise<number> {
    return retryAllRecords(this.cluster, group, this.changeDeadline('retryAllRecords', options))
  }

  async retryRecord(
    group: string,
    record: RecordLocation,
    options: CallOptions = {},
  ): Promise<void> {
    const deadline = this.changeDeadline('retryRecord', options)
    await addRecordRequest(this.cluster, 'retry', group, record, deadline)
  }

  async giveUpRecord(
    group: string,
    record: RecordLocation,
    options: CallOptions = {},
  ): Promise<void> {
    const deadline = this.changeDeadline('giveUpRecord', options)
    await addRecordRequest(this.cluster, 'give-up', group, record, deadline)
  }

  async resetOffsets(
    group: string,
    to: ResetTarget,
    options: ResetOffsetsOptions & CallOptions = {},
  ): Promise<readonly OffsetReset[]> {
    const input = optionalObject('the options argument of resetOffsets', options)
    checkNames('resetOffsets', input, [...CALL_OPTIONS, 'topic', 'partitions', 'dryRun'])
    return resetOffsets(this.cluster, group, to, input, this.deadlineOf(input))
  }

  async deleteGroup(group: string, options: CallOptions = {}): Promise<void> {
    await deleteGroup(this.cluster, group, this.changeDeadline('deleteGroup', options))
  }

  async listTransactions(
    options: CallOptions & { readonly all?: boolean } = {},
  ): Promise<readonly TransactionInfo[]> {
    const input = this.cluster.callOptions.read('listTransactions', options, [
      ...CALL_OPTIONS,
      'all',
    ])
    const all = flagArgument('all', input['all'])
    const deadline = this.deadlineOf(input)
    const found: TransactionInfo[] = []
    // One at a time, because each response can take megabytes of the broker's memory.
    for (let logPartition = 0; logPartition < SYSTEM_PARTITIONS; logPartition++) {
      const request = { logPartition, all }
      const what = 'listing transactions'
      const page = await this.cluster.call(what, transactions.listTransactions, request, deadline)
      for (const { phase, startedAtMs, ...rest } of page.transactions)
        found.push({ ...rest, state: phase, startedAtMs: startedAtMs < 0 ? null : startedAtMs })
    }
    return found.sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1))
  }

  async abortTransaction(transactionalId: string, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('abortTransaction', options)
    if (typeof transactionalId !== 'string')
      throw invalidArgument('the transactional id', transactionalId, 'a string is needed')
    checkTransactionalId(transactionalId)
    const what = `aborting the transaction of '${transactionalId}'`
    await this.change(what, transactions.abortTransaction, { transactionalId }, deadline)
  }

  async abortHangingTransaction(
    topic: string,
    givenPartition: number,
    options: CallOptions = {},
  ): Promise<{ readonly firstOffset: number }> {
    const deadline = this.changeDeadline('abortHangingTransaction', options)
    topicArgument(topic)
    const partition = wholeArgument('partition', givenPartition)
    const what = `aborting the hanging transaction in partition ${partition} of '${topic}'`
    await this.cluster.checkSeeds(what, deadline)
    const { topicId, policy } = (await this.cluster.freshRoute(topic, deadline)).view
    if (partition >= policy.partitions) {
      const message = `${what}: the topic has partitions 0 to ${policy.partitions - 1}`
      throw new EastGuardError('UNKNOWN_PARTITION', message)
    }
    const request = { topicId, partition }
    return await this.cluster.call(what, transactions.abortHangingTransaction, request, deadline)
  }

  async describeConfig(options: CallOptions = {}): Promise<ClusterConfig> {
    const deadline = this.deadline('describeConfig', options)
    return await this.cluster.callForView(
      'describing the settings',
      config.describeConfig,
      {},
      deadline,
    )
  }

  async alterConfig(given: ConfigChanges, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('alterConfig', options)
    const changes = checkConfigChanges(
      Object.entries(objectArgument('changes', given))
        .filter(([, value]) => value !== undefined)
        .map(([key, value]) => ({ key, value: textOf(key, value) })),
    )
    for (const [key, value] of Object.entries(objectArgument('changes', given)))
      checkTypedWindow(key, value)
    const what = 'changing the settings'
    await this.change(what, config.alterConfig, { changes }, deadline)
  }

  async describeUpgrade(options: CallOptions = {}): Promise<UpgradeStatus> {
    const deadline = this.deadline('describeUpgrade', options)
    const what = 'describing the upgrade'
    return await this.cluster.callForView(what, config.finalizeUpgrade, { dryRun: true }, deadline)
  }

  async finalizeUpgrade(options: CallOptions = {}): Promise<UpgradeStatus> {
    const deadline = this.changeDeadline('finalizeUpgrade', options)
    const what = 'finalizing the upgrade'
    return await this.change(what, config.finalizeUpgrade, { dryRun: false }, deadline)
  }

  async describeCluster(options: CallOptions = {}): Promise<ClusterInfo> {
    const { cluster } = this
    const deadline = this.deadline('describeCluster', options)
    const answer = await cluster.describe('describing the cluster', deadline)
    const hello = cluster.at(undefined).hello
    return {
      ...answer,
      nodeId: hello?.nodeId ?? '',
      brokerVersion: hello?.brokerVersion ?? '',
    }
  }

  async listAlerts(options: CallOptions = {}): Promise<readonly Alert[]> {
    const deadline = this.deadline('listAlerts', options)
    return (await this.cluster.callForView('listing alerts', listAlerts, {}, deadline)).alerts
  }

  async describeUsage(options: CallOptions = {}): Promise<readonly BrokerUsage[]> {
    const deadline = this.deadline('describeUsage', options)
    return (await this.cluster.callForView('describing broker usage', describeUsage, {}, deadline))
      .brokers
  }

  async describeMoves(options: CallOptions = {}): Promise<Moves> {
    const deadline = this.deadline('describeMoves', options)
    return await this.cluster.callForView('describing moves', describeMoves, {}, deadline)
  }

  async describeCores(options: CallOptions = {}): Promise<readonly BrokerCore[]> {
    const deadline = this.deadline('describeCores', options)
    return (await this.cluster.callForView('describing cores', describeCores, {}, deadline)).brokers
  }

  async describeEventLoops(options: CallOptions = {}): Promise<readonly EventLoopTime[]> {
    const deadline = this.deadline('describeEventLoops', options)
    const what = 'describing the event loops'
    return (await this.cluster.callForView(what, describeEventLoops, {}, deadline)).brokers
  }

  async describeProcesses(options: CallOptions = {}): Promise<readonly RegisteredBroker[]> {
    const deadline = this.deadline('describeProcesses', options)
    const what = 'describing the processes'
    return (await this.cluster.callForView(what, describeProcesses, {}, deadline)).brokers
  }

  async describeMargin(nodes: readonly NodeId[] = [], options: CallOptions = {}): Promise<Margin> {
    const deadline = this.deadline('describeMargin', options)
    if (!Array.isArray(nodes))
      throw new EastGuardError('INVALID_ARGUMENT', 'describeMargin takes an array of node ids')
    const request = { stopping: nodes.map(nodeIdArgument) }
    return await this.cluster.callForView('measuring the margin', describeMargin, request, deadline)
  }

  async setBrokerRole(nodeId: NodeId, role: NodeRole, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('setBrokerRole', options)
    const request = { nodeId: nodeIdArgument(nodeId), role }
    checkRole(role)
    const what = `making broker ${nodeId} ${role}`
    await this.change(what, setBrokerRole, request, deadline)
  }

  async drainBroker(
    nodeId: NodeId,
    staying: readonly NodeId[],
    options: CallOptions = {},
  ): Promise<boolean> {
    const deadline = this.changeDeadline('drainBroker', options)
    if (!Array.isArray(staying))
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'drainBroker takes an array of node ids that stay',
      )
    const request = { nodeId: nodeIdArgument(nodeId), staying: staying.map(nodeIdArgument) }
    return (await this.change(`draining broker ${nodeId}`, drainBroker, request, deadline))
      .isDraining
  }

  async lockRestarts(
    claim: RestartClaim,
    options: CallOptions = {},
  ): Promise<RestartLockHolder | undefined> {
    const deadline = this.changeDeadline('lockRestarts', options)
    const { token, origin } = objectArgument('the claim', claim)
    const request = {
      token: claimArgument('token', token),
      origin: claimArgument('origin', origin),
    }
    return (await this.cluster.call('taking the restart lock', lockRestarts, request, deadline))
      .holder
  }

  async unlockRestarts(token: string, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('unlockRestarts', options)
    const request = { token: claimArgument('token', token) }
    await this.cluster.call('releasing the restart lock', unlockRestarts, request, deadline)
  }

  async splitRange(
    topic: string,
    range: number,
    options: CallOptions & { readonly at?: number } = {},
  ): Promise<readonly [RangeView, RangeView]> {
    const input = optionalObject('the options argument of splitRange', options)
    checkNames('splitRange', input, [...CALL_OPTIONS, 'at'])
    const at = input['at'] === undefined ? undefined : wholeArgument('at', input['at'])
    if (at === 0)
      throw new EastGuardError('INVALID_ARGUMENT', 'a range cannot be split at partition 0')
    const change = {
      kind: 'split',
      range: wholeArgument('range', range),
      ...(at && { at }),
    } as const
    const child = await this.resize(topicArgument(topic), change, this.deadlineOf(input))
    return [child(0), child(1)]
  }

  async mergeRanges(
    topic: string,
    left: number,
    right: number,
    options: CallOptions = {},
  ): Promise<RangeView> {
    const ranges = { left: wholeArgument('left', left), right: wholeArgument('right', right) }
    const deadline = this.changeDeadline('mergeRanges', options)
    const child = await this.resize(topicArgument(topic), { kind: 'merge', ...ranges }, deadline)
    return child(0)
  }

  /** Resolves with a lookup of the new ranges by position. */
  private async resize(
    topic: string,
    change: ResizeRequest,
    deadline: Deadline,
  ): Promise<(index: number) => RangeView> {
    const what = `${change.kind === 'split' ? 'splitting a range' : 'merging ranges'} of '${topic}'`
    const { ranges } = await this.change(what, resizeRanges, { topic, change }, deadline)
    const view = await this.describe(topic, deadline)
    return (index) => {
      const child = view.ranges.find(({ range }) => range === ranges[index])
      if (child !== undefined) return child
      throw new EastGuardError('METADATA_CONFLICT', `${what}: the new range has since been removed`)
    }
  }

  async describeForcedEnd(
    topic: string,
    range: number,
    options: CallOptions = {},
  ): Promise<ForceableEnd> {
    const target = { topic: topicArgument(topic), range: wholeArgument('range', range) }
    const what = `asking for the end of range ${range} of '${topic}'`
    const request = { ...target, segment: FORCE_END_DRY_RUN, end: FORCE_END_DRY_RUN }
    return this.cluster.call(what, forceEnd, request, this.deadline('describeForcedEnd', options))
  }

  async forceEnd(
    topic: string,
    range: number,
    at: { readonly segment: number; readonly end: number },
    options: CallOptions = {},
  ): Promise<ForceableEnd> {
    const target = { topic: topicArgument(topic), range: wholeArgument('range', range) }
    const input = objectArgument('{ segment, end }', at)
    const segment = wholeArgument('segment', input['segment'], Number.MAX_SAFE_INTEGER)
    const end = wholeArgument('end', input['end'], Number.MAX_SAFE_INTEGER)
    const deadline = this.changeDeadline('forceEnd', options)
    const what = `ending segment ${segment} of range ${range} of '${topic}'`
    return this.change(what, forceEnd, { ...target, segment, end }, deadline)
  }

  async scrub(topic?: string, options: ScrubOptions = {}): Promise<ScrubReport> {
    const input = optionalObject('the options argument of scrub', options)
    checkNames('scrub', input, [...CALL_OPTIONS, 'onProgress'])
    if (input['onProgress'] !== undefined && typeof input['onProgress'] !== 'function') {
      throw new EastGuardError('INVALID_ARGUMENT', 'onProgress must be a function')
    }
    const deadline = this.deadlineOf(input)
    const timeoutMs = Math.ceil(deadline.atMs - this.cluster.ports.clock.monotonic())
    const view =
      topic === undefined ? undefined : await this.describe(topicArgument(topic), deadline)
    return scrubCluster(this.cluster, view, { ...options, timeoutMs }, deadline)
  }

  async listOffsets(
    topic: string,
    at: OffsetAt,
    options: ListOffsetsOptions = {},
  ): Promise<readonly PartitionOffset[]> {
    const input = this.cluster.callOptions.read('listOffsets', options, [
      ...CALL_OPTIONS,
      'partitions',
      'beforeMarkers',
      'isolation',
    ])
    return listOffsets(this.cluster, topic, at, input, this.deadlineOf(input))
  }

  async compactTopic(topic: string, options: CompactOptions = {}): Promise<CompactionProgress> {
    const input = optionalObject('the options argument of compactTopic', options)
    checkNames('compactTopic', input, [...CALL_OPTIONS, 'onProgress'])
    return compactAndWait(this.cluster, topicArgument(topic), input, () => this.deadlineOf(input))
  }

  deleteRecords(
    topic: string,
    before: number | OffsetAt,
    options: TrimOptions & DryRunOptions,
  ): Promise<RemovalPreview>
  deleteRecords(
    topic: string,
    before: number | OffsetAt,
    options?: TrimOptions & ChangeOptions,
  ): Promise<readonly TrimmedPartition[]>
  async deleteRecords(
    topic: string,
    before: number | OffsetAt,
    options: unknown = {},
  ): Promise<RemovalPreview | readonly TrimmedPartition[]> {
    const input = optionalObject('the options argument of deleteRecords', options)
    checkNames('deleteRecords', input, [...DRY_RUN_OPTIONS, 'partitions'])
    const chosen = partitionsArgument(input['partitions'])
    const dryRun = flagArgument('dryRun', input['dryRun'])
    const deadline = this.deadlineOf(input)
    const trim = await planTrim(this.cluster, topicArgument(topic), before, chosen, deadline)
    if (!dryRun) return await applyTrim(this.cluster, trim, deadline)
    const cuts = new Map(trim.cuts.map(({ partition, offset }) => [partition, offset]))
    return await previewTrim(this.lookups(deadline), await this.describe(topic, deadline), cuts)
  }

  /** A call that must not reach the wrong cluster. */
  private async change<Request, Response>(
    what: string,
    message: Message<Request, Response>,
    request: Request,
    deadline: Deadline,
  ): Promise<Response> {
    await this.cluster.checkSeeds(what, deadline)
    return await this.cluster.call(what, message, request, deadline)
  }

  private deadline(call: keyof Admin, options: unknown): Deadline {
    return this.deadlineOf(this.cluster.callOptions.read(call, options, CALL_OPTIONS))
  }

  private changeDeadline(call: keyof Admin, options: unknown): Deadline {
    return this.deadlineOf(this.cluster.callOptions.check(call, options, CALL_OPTIONS))
  }

  private lookups({ atMs, signal }: Deadline): Lookup {
    return lookupsWithin(this, () => atMs - this.cluster.ports.clock.monotonic(), signal)
  }

  protected deadlineOf(options: Fields): Deadline {
    const { ports, settings } = this.cluster
    return deadlineIn(
      ports.clock,
      timeoutOption(options) ?? settings.requestTimeoutMs,
      signalOption(options),
    )
  }

  private async describe(name: string, deadline: Deadline): Promise<TopicView> {
    const item = await this.describeOne(name, deadline)
    if ('error' in item) throw new EastGuardError(item.error, item.message)
    return item.topic
  }

  private async describeOne(name: string, deadline: Deadline): Promise<TopicDescription> {
    const what = `describing topic '${name}'`
    const request = { names: [name], brief: false }
    const [item] = (await this.cluster.call(what, describeTopics, request, deadline)).topics
    if (item === undefined) throw new EastGuardError('DECODE_FAILED', `${what}: no answer`)
    return 'topic' in item && item.brief ? { topic: { ...item.topic, isPartial: true } } : item
  }

  private async names(deadline: Deadline): Promise<readonly string[]> {
    const names: string[] = []
    for (let after = ''; ; after = names.at(-1) ?? '') {
      const request = { after, limit: LIST_TOPICS_MAX }
      const page = await (after === ''
        ? this.cluster.callForView('listing topics', listTopics, request, deadline)
        : this.cluster.call('listing topics', listTopics, request, deadline))
      for (const topic of page.topics) names.push(topic.name)
      if (!page.more || page.topics.length === 0) return names
    }
  }
}

async function listOffsets(
  cluster: Cluster,
  topic: string,
  at: OffsetAt,
  input: Fields,
  deadline: Deadline,
): Promise<PartitionOffset[]> {
  const chosen = partitionsArgument(input['partitions'])
  const position = offsetAtArgument(at)
  const beforeMarkers = flagArgument('beforeMarkers', input['beforeMarkers'])
  const isolation = isolationArgument(input['isolation'])
  const route = await cluster.freshRoute(topicArgument(topic), deadline)
  const count = route.view.policy.partitions
  const partitions = chosen ?? Array.from({ length: count }, (_, i) => i)
  if (!beforeMarkers || position !== 'latest')
    return offsetsAt(cluster, route, partitions, position, deadline, isolation)
  if (isolation === 'read-uncommitted') {
    const ends = await highWatermarks(cluster, route, partitions, deadline, true)
    return ends.map(({ recordsEnd, ...end }) => ({ ...end, offset: recordsEnd ?? end.offset }))
  }
  const found = await offsetsAt(cluster, route, partitions, position, deadline)
  const { topicId } = route.view
  const all = partitions.map((partition) => ({ topicId, partition }))
  const ends = await recordEndsOf(cluster, all, deadline)
  return found.map((each) => ({ ...each, offset: ends.get(each.partition) ?? each.offset }))
}

/** The time-out applies to each poll, and to a stretch without work. */
async function compactAndWait(
  cluster: Cluster,
  topic: string,
  { onProgress }: CompactOptions,
  newDeadline: () => Deadline,
): Promise<CompactionProgress> {
  if (onProgress !== undefined && typeof onProgress !== 'function') {
    throw invalidArgument('onProgress', onProgress, 'a function is needed')
  }
  const { clock } = cluster.ports
  const what = `compacting '${topic}'`
  let idle = newDeadline()
  await cluster.checkSeeds(what, idle)
  const { topicId } = (await cluster.freshRoute(topic, idle)).view
  const request = { topicId, endOffsets: [] as readonly number[] }
  for (;;) {
    const { endOffsets, ...progress } = await cluster.call(
      what,
      compactTopic,
      request,
      newDeadline(),
    )
    request.endOffsets = endOffsets
    onProgress?.(progress)
    if (progress.phase === 'done' || progress.phase === 'deferred') return progress
    if (progress.phase === 'compacting') idle = newDeadline()
    if (clock.monotonic() >= idle.atMs) {
      throw new EastGuardError(
        'TIMEOUT',
        `${what} has not started: it may be waiting for an open transaction, a replica, a restarted broker or another topic's compaction`,
        {
          hint: 'it continues in the background; list-transactions shows open transactions, and describe-cluster brokers that are down',
        },
      )
    }
    await sleep(clock, JOB_POLL_MS, idle.signal)
  }
}

function textOf(key: string, value: unknown): string | undefined {
  if (value === null) return undefined
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
    return String(value)
  throw invalidType(key, value, 'a string, a number, a boolean or null is needed')
}

/**
 * `describeReplicas`: queries each replica's broker directly, once. Only that broker knows what its
 * copy contains.
 */
async function queryReplicas(
  cluster: Cluster,
  topic: TopicView,
  deadline: Deadline,
): Promise<ReadonlyMap<NodeId, TopicView>> {
  const { brokers } = await cluster.describe('describing the cluster', deadline)
  const segments = topic.ranges.flatMap((range) => range.segments)
  const holders = new Set(segments.flatMap(({ replicas }) => replicas))
  const targets = brokers.filter(
    ({ nodeId, state, host }) =>
      holders.has(nodeId) && host !== '' && (state === 'alive' || state === 'suspect'),
  )
  const views = new Map<NodeId, TopicView>()
  await Promise.all(
    targets.map(async (broker) => {
      const view = await viewAt(cluster, broker, topic.name, deadline)
      if (view?.topicId === topic.topicId) views.set(broker.nodeId, view)
    }),
  )
  return views
}

async function viewAt(
  cluster: Cluster,
  { nodeId, host, clientPort: port }: BrokerView,
  name: string,
  { atMs, signal }: Deadline,
): Promise<TopicView | undefined> {
  const withinMs = Math.max(1, Math.min(BROKER_ATTEMPT_MS, atMs - cluster.ports.clock.monotonic()))
  const connection = cluster.at({ host, port })
  const request = { names: [name], brief: false }
  try {
    const [item] = (await connection.request(describeTopics, request, withinMs, signal)).topics
    // Another broker may have the address by now.
    if (item === undefined || 'error' in item || connection.hello?.nodeId !== nodeId)
      return undefined
    return item.topic
  } catch (error) {
    if (error instanceof EastGuardError && error.retriable) return undefined
    throw error
  }
}
