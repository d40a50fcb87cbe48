// The admin client. Each call goes to any broker and is retried until its deadline.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { type Deadline } from '../../base/timing.ts'
import { FORCE_END_DRY_RUN } from '../../model/cluster/admin.ts'
import type { GroupProgress, GroupSummary } from '../../model/group/summary.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { checkPolicyBasis, previewPolicy } from '../../model/plan/policy.ts'
import { checkSameTopic } from '../../model/plan/source.ts'
import { planTrim, previewDeletion, previewTrim } from '../../model/plan/trim.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { checkKeysMayMove } from '../../model/topic/added-partitions.ts'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import type { RangeView, TopicView } from '../../model/topic/metadata.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import type { PendingRemoval, PendingRemovals } from '../../model/topic/removal.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import {
  ASSIGNMENTS_TOPIC,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../model/topic/system-topics.ts'
import { checkTransactionalId } from '../../model/transaction/types.ts'
import { forceEnd } from '../../wire/native/cluster.ts'
import {
  DESCRIBE_TOPICS_MAX,
  describeTopics,
  type TopicDescription,
} from '../../wire/native/describe-topics.ts'
import { awaitRoutes, NO_VERSION } from '../../wire/native/failover.ts'
import { listGroups } from '../../wire/native/groups.ts'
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
  TrimTarget,
} from '../api.ts'
import {
  invalidArgument,
  objectArgument,
  optionalList,
  optionalObject,
  partitionsArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'
import { checkTopicView, flagArgument, policyArgument, previewedArgument } from './arguments.ts'
import { CALL_OPTIONS, ClusterBrokers } from './brokers.ts'
import { compactAndWait } from './compaction.ts'
import { applyTrim, trimPositionArgument } from './delete-records.ts'
import { deleteGroup, describeGroup, readersAmong } from './groups.ts'
import type {
  GroupDescription,
  OffsetReset,
  RecordLocation,
  ResetOffsetsOptions,
  ResetTarget,
  TopicReaders,
} from './groups-api.ts'
import { listOffsets } from './list-offsets.ts'
import { planSource } from './plan-source.ts'
import type {
  AlterOptions,
  ChangeOptions,
  DeleteOptions,
  DeletionPreview,
  DryRunOptions,
  PolicyPreview,
  TrimPreview,
} from './preview-api.ts'
import { endRemoval, listRemovals } from './removals.ts'
import { queryReplicas } from './replicas.ts'
import { resetOffsets } from './reset-offsets.ts'
import { describeSchedules, listSchedules } from './schedules.ts'
import type {
  DescribeSchedulesOptions,
  ListSchedulesOptions,
  ScheduleSummary,
  WaitingSchedule,
} from './schedules-api.ts'
import { scrubCluster } from './scrub.ts'
import type { ScrubOptions, ScrubReport } from './scrub-api.ts'
import type { TransactionInfo } from './transactions-api.ts'
import { addRecordRequest, describeProgress, retryAllRecords } from './waiting-records.ts'

const TOKEN_BYTES = 16
const DRY_RUN_OPTIONS: readonly (keyof DryRunOptions)[] = [...CALL_OPTIONS, 'dryRun']
const CREATE_OPTIONS: readonly (keyof CreateTopicOptions)[] = [
  'policy',
  'ifNotExists',
  'timeoutMs',
  'signal',
]

export class ClusterAdmin extends ClusterBrokers implements Admin {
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
    const view =
      (created ? await this.describeNew(name, topicId, deadline) : undefined) ??
      (await this.describe(name, deadline))
    if (view.topicId !== topicId) {
      const message = `topic '${name}' was created, but another client has since deleted it`
      throw new EastGuardError('UNKNOWN_TOPIC', message, { detail: { topicId } })
    }
    return { ...view, created }
  }

  deleteTopic(name: string, options: DryRunOptions): Promise<DeletionPreview>
  deleteTopic(name: string, options?: DeleteOptions): Promise<void>
  async deleteTopic(name: string, options: unknown = {}): Promise<unknown> {
    const input = this.cluster.callOptions.check('deleteTopic', options, [
      ...DRY_RUN_OPTIONS,
      'previewed',
    ])
    const deadline = this.deadlineOf(input)
    topicArgument(name)
    const shownId = previewedArgument(input['previewed'], 'topicId')
    if (shownId !== undefined) checkSameTopic(await this.describe(name, deadline), shownId)
    if (!flagArgument('dryRun', input['dryRun'])) return await this.delete(name, deadline)
    return await previewDeletion(
      planSource(this.cluster, deadline),
      await this.describe(name, deadline),
    )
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

  async describeSchedules(
    topic: string,
    options: DescribeSchedulesOptions = {},
  ): Promise<ScheduleSummary> {
    const input = this.cluster.callOptions.check('describeSchedules', options, [
      ...CALL_OPTIONS,
      'upcoming',
    ])
    return describeSchedules(this.cluster, topic, input['upcoming'], this.deadlineOf(input))
  }

  async *listSchedules(
    topic: string,
    options: ListSchedulesOptions = {},
  ): AsyncGenerator<WaitingSchedule> {
    const input = this.cluster.callOptions.check('listSchedules', options, [
      ...CALL_OPTIONS,
      'idPrefix',
    ])
    yield* listSchedules(this.cluster, topic, input['idPrefix'], () => this.deadlineOf(input))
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
  alterTopic(name: string, changes: PolicyChanges, options?: AlterOptions): Promise<TopicView>
  async alterTopic(
    name: string,
    changes: PolicyChanges,
    options: unknown = {},
  ): Promise<PolicyPreview | TopicView> {
    const request = { name: topicArgument(name), changes: policyArgument(changes) }
    const input = this.cluster.callOptions.check('alterTopic', options, [
      ...DRY_RUN_OPTIONS,
      'previewed',
    ])
    const deadline = this.deadlineOf(input)
    const basis = previewedArgument(input['previewed'], 'basis')
    if (basis !== undefined)
      checkPolicyBasis(await this.describe(name, deadline), request.changes, basis)
    if (flagArgument('dryRun', input['dryRun'])) {
      const topic = await this.describe(name, deadline)
      return await previewPolicy(planSource(this.cluster, deadline), topic, request.changes)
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
  ): Promise<TrimPreview>
  deleteRecords(
    topic: string,
    before: TrimTarget,
    options?: TrimOptions & ChangeOptions,
  ): Promise<readonly TrimmedPartition[]>
  async deleteRecords(
    topic: string,
    before: TrimTarget,
    options: unknown = {},
  ): Promise<TrimPreview | readonly TrimmedPartition[]> {
    const input = optionalObject('the options argument of deleteRecords', options)
    checkNames('deleteRecords', input, [...DRY_RUN_OPTIONS, 'partitions'])
    const chosen = partitionsArgument(input['partitions'])
    const dryRun = flagArgument('dryRun', input['dryRun'])
    const deadline = this.deadlineOf(input)
    const position = trimPositionArgument(before)
    await this.cluster.checkSeeds(`deleting records of '${topicArgument(topic)}'`, deadline)
    const source = planSource(this.cluster, deadline)
    const plan = await planTrim(source, await source.topic(topic), position, chosen)
    if (!dryRun) return await applyTrim(this.cluster, topic, plan, deadline)
    return await previewTrim(source, await this.describe(topic, deadline), plan)
  }

  private async describe(name: string, deadline: Deadline): Promise<TopicView> {
    const item = await this.describeOne(name, deadline)
    if ('error' in item) throw new EastGuardError(item.error, item.message)
    return item.topic
  }

  /** Every version of a new topic is recent enough, so this saves the broker a read barrier. */
  private async describeNew(
    name: string,
    topicId: TopicId,
    deadline: Deadline,
  ): Promise<TopicView | undefined> {
    const request = { topics: [{ name, topicId, version: NO_VERSION }] }
    try {
      const [item] = (
        await this.cluster.call(`describing topic '${name}'`, awaitRoutes, request, deadline)
      ).topics
      return item !== undefined && 'topic' in item && item.brief !== true ? item.topic : undefined
    } catch (error) {
      // Release 0.5.0.
      if (hasCode(error, 'UNKNOWN_OPERATION')) return undefined
      throw error
    }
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
