// Wires the broker's components together. Listeners use only `api`.
//
// The components stop in two stages. Requests and background work stop first. They may be waiting
// for a roll or a peer, so replication and the control plane keep running until they have ended.

import { PeriodicTask } from '../base/periodic-task.ts'
import type { Scope } from '../base/scope.ts'
import type { NodeId, TopicId } from '../model/ids.ts'
import type { DataMessage } from '../wire/data/messages.ts'
import type { RecordsApi } from './api/records.ts'
import { type BrokerApi, requestContext } from './api.ts'
import { AuditLog } from './auth/audit.ts'
import { JwtVerifier } from './auth/oidc/jwt-verifier.ts'
import type { BrokerOptions } from './common/options.ts'
import { Compactor } from './compaction/compactor.ts'
import { makeContext } from './context.ts'
import { LocalReplicas } from './control/local-replicas.ts'
import { DataPlane } from './data-plane.ts'
import { LeaderWatch } from './forwarding/leader-watch.ts'
import { Router } from './forwarding/router.ts'
import { TransactionOutcomes } from './forwarding/transaction-outcomes.ts'
import { registerGauges } from './gauges.ts'
import { GroupService } from './groups/group-log.ts'
import { KafkaGroupCoordinator } from './groups/kafka/coordinator.ts'
import { kafkaGroupsApi } from './groups/kafka/forwarding.ts'
import { SessionHandover } from './groups/kafka/session-handover.ts'
import { OffsetCoordinator } from './groups/offset-coordinator.ts'
import { nativeMembers, offsetsApi } from './groups/offset-service.ts'
import { serveProgressDiscards } from './groups/progress-discard.ts'
import { TopicList } from './listing/topic-list.ts'
import { clusterUsage } from './listing/usage.ts'
import { IdBudget } from './maintenance/id-budget.ts'
import { IdSplitter } from './maintenance/id-splitter.ts'
import { isAlone, MaintenanceScheduler } from './maintenance/maintenance-scheduler.ts'
import { RemovalDeadlines } from './maintenance/removal-deadlines.ts'
import { StorageGarbageCollector } from './maintenance/storage-garbage-collector.ts'
import { SystemMaintenance } from './maintenance/system-maintenance.ts'
import { PAUSE_RETENTION, TopicPauses } from './maintenance/topic-pauses.ts'
import { type Margins, startMargins } from './margin/margins.ts'
import { DynamicConfig } from './metadata/dynamic-config.ts'
import { exportMetrics } from './monitoring/exporter.ts'
import { Monitor } from './monitoring/monitor.ts'
import { SegmentReports } from './monitoring/segment-reports.ts'
import { serveShardTotals } from './monitoring/shard-reports.ts'
import { TopicTotals } from './monitoring/topic-totals.ts'
import { TopicUsageMeter } from './monitoring/topic-usage.ts'
import { ObjectStorage } from './object-storage.ts'
import type { BrokerParts } from './parts.ts'
import type { RangeContext } from './range/context.ts'
import { ID_CHECK_INTERVAL_MS } from './range/timings.ts'
import { TopicRuntime } from './range/topic-runtime.ts'
import { TopicRuntimes } from './range/topic-runtimes.ts'
import type { CoordinatorClient, Replicas } from './range/types.ts'
import { FileReads } from './read/file-reads.ts'
import { watchStaleReplicas } from './read/staleness.ts'
import { Recovery } from './recovery/recovery.ts'
import { Scrubber } from './repair/scrubber.ts'
import { SegmentRepairer } from './repair/segment-repairer.ts'
import { Channels } from './replication/channels.ts'
import { Schedules } from './schedules/schedules.ts'
import { type Services, secureApi } from './secure-api.ts'
import { clusterApi } from './service/cluster-service.ts'
import type { ServiceDeps } from './service/dependencies.ts'
import { groupConfigsApi } from './service/group-config-service.ts'
import { LocalPartitions } from './service/local-partitions.ts'
import { ProducerIds } from './service/producer-ids.ts'
import { recordsApi } from './service/record-service.ts'
import { TopicCreator } from './service/topic-creator.ts'
import { topicsApi } from './service/topic-service.ts'
import { Stager } from './staging/stager.ts'
import { SystemTopics } from './system/system-topics.ts'
import { TopicLifecycle } from './topic-lifecycle.ts'
import { Transactions } from './transactions/transactions.ts'

type SharedDeps = Omit<BrokerParts, 'control'> &
  Pick<ServiceDeps, 'options' | 'context' | 'control' | 'records' | 'totals' | 'removals'>

export class Broker {
  readonly api: BrokerApi
  readonly partitions: LocalPartitions
  readonly options: BrokerOptions
  readonly parts: BrokerParts
  readonly config: DynamicConfig
  readonly offsets: OffsetCoordinator
  readonly runtimes: TopicRuntimes = new TopicRuntimes(
    (topic) => new TopicRuntime(this.context, topic, false),
  )
  readonly replicas: Replicas
  readonly data: DataPlane
  readonly margins: Margins
  readonly schedules: Schedules
  private readonly control: CoordinatorClient
  private readonly context: RangeContext
  private readonly kafkaGroups: KafkaGroupCoordinator
  private readonly groups: GroupService
  private readonly transactions: Transactions
  private readonly topicList: TopicList
  private readonly stager: Stager
  private readonly collector: StorageGarbageCollector
  private readonly repairs: SegmentRepairer
  private readonly compactor: Compactor
  private readonly objectStorage: ObjectStorage
  private readonly scrubber: Scrubber
  private readonly maintenance: MaintenanceScheduler
  private readonly systemMaintenance: SystemMaintenance
  private readonly lifecycle: TopicLifecycle
  private readonly monitor: Monitor
  private readonly recovery: Recovery
  /** The scope of requests and background work. */
  private readonly scope: Scope

  /**
   * Requires caught-up metadata, a recovered store and a completed `settleRecovered`. When `parent`
   * stops, waiting requests fail with BROKER_STOPPED. The caller closes `parts` after that.
   */
  constructor(parent: Scope, options: BrokerOptions, parts: BrokerParts) {
    const replication = parent.stage()
    const scope = parent.stage()
    this.scope = scope
    this.options = options
    this.parts = parts
    const { data, ports, metadata, wallClocks } = parts
    const { clock } = ports
    const config = new DynamicConfig(scope, options, parts)
    this.config = config
    const channels = new Channels(replication, data, options.hwStaleMs, () =>
      this.control.hasAllLeases(),
    )
    this.context = this.makeContext(replication, channels)
    const { context, runtimes } = this
    replication.onStop(() => {
      for (const runtime of runtimes.all()) runtime.stop()
    })
    this.data = new DataPlane(replication, context, runtimes, channels, options)
    const { calls, repairClient, replacements, fileCopier } = this.data
    this.stager = new Stager(context, this.data.snapshotSender)
    this.repairs = new SegmentRepairer(replication, context, repairClient, replacements, fileCopier)
    this.collector = new StorageGarbageCollector(context)
    this.lifecycle = new TopicLifecycle(context, runtimes, this.repairs, this.collector)
    replication.onStop(() => {
      for (const drop of this.lifecycle.dropping.values()) void replication.track(drop)
    })
    watchStaleReplicas(replication, context.watched, options.hwStaleMs)
    const { repairs } = this
    context.seals.onSealed = (key) => repairs.check(key)
    this.replicas = this.makeReplicas()
    this.control = parts.control(replication, this.replicas, () => config.autoBalance)
    const topicList = new TopicList(scope, { options, metadata, clock, calls })
    this.topicList = topicList
    const objectStorage = new ObjectStorage(scope, options, parts, context, calls)
    this.objectStorage = objectStorage
    const { connection: storeConnection } = objectStorage
    const creator = new TopicCreator(options, { ...parts, storeConnection, calls }, this.control)
    const leaders = new LeaderWatch(scope, { metadata, control: this.control })
    const systemTopics = new SystemTopics(context, runtimes, creator, leaders)
    this.groups = new GroupService(scope, systemTopics, parts.ports)
    const offsets = this.makeOffsetCoordinator(systemTopics, (): RecordsApi => records)
    this.offsets = offsets
    this.kafkaGroups = this.makeKafkaGroups(systemTopics)
    const base = { ...parts, scope, options }
    this.systemMaintenance = new SystemMaintenance({ ...base, systemTopics, offsets })
    this.lifecycle.start()
    const router = new Router(calls, clock, leaders, options.contact)
    const outcomes = new TransactionOutcomes(router, runtimes)
    this.compactor = this.makeCompactor(outcomes)
    const { sealedReads } = this.compactor
    this.schedules = new Schedules({ ...base, runtimes, calls, router, creator, sealedReads })
    scope.onStop(metadata.onChange((changed) => this.onTopicsChanged(changed)))
    this.scrubber = this.makeScrubber()
    const pauses = new TopicPauses(clock)
    calls.register(PAUSE_RETENTION, (request) => pauses.renew(request))
    this.maintenance = new MaintenanceScheduler(context, options, runtimes, wallClocks, pauses)
    const { transactions, partitions, records } = this.makeRecordPath(
      systemTopics,
      router,
      outcomes,
    )
    this.transactions = transactions
    this.partitions = partitions
    const totals = new TopicTotals(parts.metadata)
    const removals = new RemovalDeadlines(base)
    const shared = { ...base, context, control: this.control, records, totals, removals }
    serveShardTotals(shared)
    const cluster = () => this.monitor.cluster()
    this.margins = startMargins({ ...shared, calls, repairs, cluster, schedules: this.schedules })
    this.monitor = new Monitor({
      ...shared,
      margin: this.margins.meter,
      runtimes,
      offsets,
      objectStorage: () => objectStorage.state(),
    })
    const { collector, replicas } = this
    this.recovery = new Recovery({ ...shared, ...parts.recovery, calls, collector, replicas })
    const services = this.makeServices(shared, creator, systemTopics)
    this.api = this.makeApi(services)
    this.start(services)
  }

  /** Adds the measuring, authorisation and auditing of requests. */
  private makeApi(services: Services): BrokerApi {
    const { scope, parts, runtimes, config } = this
    const audit = new AuditLog(parts.auth?.auditLog ?? parts.ports.log, scope)
    const jwts = parts.auth?.oidc && new JwtVerifier(scope, parts.auth.oidc, parts.ports)
    const measured = this.monitor.requests.measure(services)
    return secureApi(scope, measured, parts, runtimes, audit, config, jwts)
  }

  private makeContext(scope: Scope, replicators: Channels): RangeContext {
    return makeContext(this.options, this.parts, {
      scope,
      control: () => this.control,
      replicators,
      onSegmentClosed: (key) => this.stager.cancel(key),
      damaged: (key) => this.lifecycle.onSegmentDamaged(key),
      stored: (key, token) => this.collector.onStaged(key, token),
    })
  }

  private makeReplicas(): Replicas {
    const { context, runtimes, stager, repairs, options, parts } = this
    return new LocalReplicas({
      scope: this.scope,
      context,
      runtimes,
      stager,
      repairs,
      boot: options.boot,
      shardAt: (shard) => ({ shard, index: parts.metadata.appliedOf(shard) }),
    })
  }

  private makeOffsetCoordinator(
    systemTopics: SystemTopics,
    records: () => RecordsApi,
  ): OffsetCoordinator {
    return new OffsetCoordinator({
      ...this.parts,
      calls: this.data.calls,
      runtimes: this.runtimes,
      systemTopics,
      nativeMembers: nativeMembers({ systemTopics, calls: this.data.calls }, (group) =>
        this.groups.liveMembers(group),
      ),
      findOffsets: (queries) =>
        records().findOffsets({ ...requestContext(), routing: 'remote-reads' }, queries),
      kafkaGroupSaved: (group) => this.kafkaGroups.whenSaved(group),
    })
  }

  /**
   * The group coordinator must subscribe to metadata changes before the ranges do, so that it can
   * tell a planned move from a fail-over.
   */
  private makeKafkaGroups(systemTopics: SystemTopics): KafkaGroupCoordinator {
    const { offsets, topicList, data } = this
    const { ports, metadata } = this.parts
    const { clock, log } = ports
    const handover = new SessionHandover({ clock, log, calls: data.calls, metadata, systemTopics })
    return new KafkaGroupCoordinator(
      this.scope,
      ports,
      offsets,
      systemTopics,
      metadata,
      topicList,
      handover,
    )
  }

  private makeCompactor(outcomes: TransactionOutcomes): Compactor {
    const { options, scope, control, context, runtimes } = this
    const parts = { ...this.parts, scope, control, outcomes, offloaded: this.objectStorage.reader }
    return new Compactor(options, parts, context, runtimes, this.data.calls, (topicId) =>
      this.schedules.indexOf(topicId),
    )
  }

  private makeScrubber(): Scrubber {
    return new Scrubber(
      this.scope,
      this.context,
      this.options,
      this.parts.ports,
      () => this.repairs.fetched,
      (topic) => this.objectStorage.uploadsToScrub(topic),
    )
  }

  /** The parts that produce and fetch requests pass through. */
  private makeRecordPath(
    systemTopics: SystemTopics,
    router: Router,
    outcomes: TransactionOutcomes,
  ) {
    const { options, parts, context, runtimes, offsets } = this
    const { reader: offloaded } = this.objectStorage
    // Limits file reads across all clients.
    const reads = new FileReads(parts.memory.limits.fileReadBytes)
    const local = { ...parts, options, runtimes, reads, scope: this.scope }
    const producerIds = new ProducerIds(parts.metadata)
    const transactions = new Transactions({
      ...local,
      router,
      systemTopics,
      offsets,
      kafkaGroups: this.kafkaGroups,
      transactionalLeaders: context.transactionalLeaders,
      now: () => parts.wallClocks.now(isAlone(parts.metadata, options)),
      allocateProducerId: () => producerIds.allocate(),
      commit: () => {
        if (!this.scope.stopped) parts.store.commit()
      },
    })
    const { verifier } = transactions
    const partitions = new LocalPartitions({
      ...local,
      context: Object.assign(context, { offloaded }),
      outcomes,
      verifier,
      schedules: this.schedules,
    })
    const { produceBudget, work } = context
    const records = recordsApi({
      ...local,
      partitions,
      produceBudget,
      work,
      router,
      producerIds,
      outcomes,
    })
    return { transactions, partitions, records }
  }

  private makeServices(
    shared: SharedDeps,
    creator: TopicCreator,
    systemTopics: SystemTopics,
  ): Services {
    const { options, parts, config, context, runtimes, offsets, partitions } = this
    const { topicList, objectStorage } = this
    const { metadata, ports, records } = shared
    const { clock } = ports
    const { calls } = this.data
    const listing = { options, metadata, clock, calls }
    const reports = new SegmentReports({ options, context, runtimes, calls })
    const topicUsage = new TopicUsageMeter(parts.metadata, clock, reports)
    const deps: ServiceDeps = {
      ...shared,
      config,
      calls,
      leaders: systemTopics.leaders,
      creator,
      topicList,
      scheduleLogs: this.schedules.topics,
      topicUsage,
      clusterUsage: clusterUsage(listing, (topicIds, total) => topicUsage.usage(topicIds, total)),
      scrubber: this.scrubber,
      monitor: this.monitor,
      margin: this.margins.meter,
      recovery: this.recovery,
      dropping: this.lifecycle.dropping,
    }
    serveProgressDiscards({ systemTopics, calls }, offsets)
    const offsetsService = offsetsApi(
      { metadata: this.parts.metadata, systemTopics, calls, clock },
      offsets,
      this.monitor.lag.ages,
    )
    return {
      identity: {
        nodeId: options.nodeId,
        clusterId: options.clusterId,
        version: options.version,
        lostBrokers: () => parts.recovery.file.banned,
      },
      memory: parts.memory,
      records,
      schedules: this.schedules.api(records),
      topics: topicsApi(deps),
      offsets: offsetsService,
      backups: objectStorage.start({
        runtimes,
        partitions,
        topicList,
        creator,
        offsets: offsetsService,
        systemTopics,
        offsetCoordinator: offsets,
        holds: this.transactions.holds,
        context,
      }),
      groups: this.groups.api,
      groupConfigs: groupConfigsApi(metadata),
      kafkaGroups: kafkaGroupsApi({ systemTopics, calls, clock }, this.kafkaGroups),
      transactions: this.transactions.api,
      cluster: clusterApi(deps),
    }
  }

  /** The checks run only while some replica holds deduplication ids. */
  private watchIds({ cluster }: Services): void {
    const { parts, runtimes, data } = this
    const { idMeter } = this.context
    const budget = new IdBudget(
      { ...parts, runtimes, calls: data.calls },
      parts.memory.limits.idBytes,
    )
    const splitter = new IdSplitter(parts.ports, idMeter, cluster)
    const task = new PeriodicTask(this.scope, {}, () => {
      const holders = idMeter.holders()
      for (const { topic, range } of holders)
        runtimes.get(topic.topicId)?.leaderOf(range.firstPartition)?.storeAgeOfIds()
      budget.check(holders)
      splitter.check()
      if (holders.length > 0) task.runWithin(ID_CHECK_INTERVAL_MS)
    })
    idMeter.onHeld = () => task.runWithin(ID_CHECK_INTERVAL_MS)
  }

  private start(services: Services): void {
    const { options, parts, context, repairs } = this
    exportMetrics(
      parts.ports.metrics,
      this.monitor,
      options.metricsNames ?? parts.auth === undefined,
    )
    this.watchIds(services)
    this.monitor.start()
    registerGauges(parts, context, repairs)
    this.maintenance.start(this.scope)
    this.systemMaintenance.start()
    // Stopping the scope waits for its tracked work, which may itself be waiting for disk space or
    // for the background budget. Both waits are therefore ended here.
    this.scope.onStop(() => {
      parts.store.stopWaitingForSpace()
      parts.budget.stop()
    })
    this.collector.collectAtStartup().catch((error: unknown) => {
      parts.ports.log.warn('could not scan for unreferenced files from earlier boots', {
        err: error,
      })
    })
  }

  private onTopicsChanged(changed: Iterable<TopicId>): void {
    for (const topicId of changed) {
      this.lifecycle.onTopicChanged(topicId)
      this.compactor.onTopicChanged(topicId)
      this.schedules.onTopicChanged(topicId)
      this.objectStorage.onTopicChanged(topicId)
    }
  }

  /** The total that this broker has appended as a leader. */
  get ledBytes(): number {
    return this.context.totals.bytes
  }

  get openSegments(): number {
    return this.control.loadOf(this.options.nodeId).held
  }

  /** Whether the metadata of a topic must stay here, even if no segment of it is assigned here. */
  needsTopic(topicId: TopicId): boolean {
    return this.runtimes.takeUse(topicId) || this.parts.store.hasFiles(topicId)
  }

  whileRecovering(publish: () => void): void {
    this.lifecycle.whileRecovering(publish)
  }

  /** Handles a message from a peer on the data port. */
  onDataMessage(from: NodeId, boot: number, message: DataMessage): void {
    if (!this.scope.stopped) this.data.receive(from, boot, message)
  }

  /** Resumes the appends that were waiting for storage capacity. */
  onCapacityAvailable(): void {
    const { parked } = this.context
    for (const follower of Array.from(parked)) {
      parked.delete(follower)
      follower.resume()
    }
    this.context.blockedLeaders.resume()
  }
}
