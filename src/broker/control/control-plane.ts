// Dispatches segment control messages for this broker's two roles, replica and coordinator.
//
//              ┌─ lease-answer ──────────────────> LeaseRenewer
//   receive ───┼─ ask-end, fence, ... ───────────> CoordinatorRequestHandler ──> Replicas
//              ├─ range-alerts ──────────────────> AlertBroadcaster
//              ├─ broker-load, move-range, ... ──> Placer
//              └─ lease-request, give-end, ... ──> Coordinator
//   send ──> MessageBatcher ──> peers, or this broker in a later turn

import { sleep } from '../../base/timing.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { BrokerCondition } from '../../model/cluster/condition.ts'
import type { ClusterFaults } from '../../model/cluster/faults.ts'
import { countServers, serverId } from '../../model/cluster/servers.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { Forceable } from '../../model/segment/ends.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { PartitionBytes, ResizeRequest } from '../../model/topic/resize.ts'
import type { SegmentMessage } from '../../wire/peer/segments.ts'
import { isHeartbeatMessage, type PeerMessage } from '../../wire/peer/shards.ts'
import { Coordinator } from '../coordinator/coordinator.ts'
import type { ControlOptions, RangeAlert, SeenBroker } from '../coordinator/types.ts'
import type { NodeLoad } from '../metadata/segment-load.ts'
import type {
  CoordinatorClient,
  CoordinatorRedirect,
  MoveStatus,
  ReplicaHooks,
} from '../range/types.ts'
import { AlertBroadcaster } from './alert-broadcaster.ts'
import { CoordinatorRequestHandler } from './coordinator-request-handler.ts'
import { FailoverRequests } from './failover-requests.ts'
import { LeaseRenewer } from './lease-renewer.ts'
import { MessageBatcher } from './message-batcher.ts'
import { DRAIN_POLL_MS, DRAIN_STALL_MS } from './timings.ts'

export class ControlPlane implements CoordinatorClient {
  /** Callbacks through which local replicas reach their coordinators. */
  readonly hooks: ReplicaHooks
  private readonly options: ControlOptions
  private readonly batcher: MessageBatcher
  private readonly leases: LeaseRenewer
  private readonly requestHandler: CoordinatorRequestHandler
  private readonly failovers: FailoverRequests
  private readonly coordinator: Coordinator
  private readonly alertBroadcaster: AlertBroadcaster

  constructor(options: ControlOptions) {
    const { scope, nodeId } = options
    this.options = options
    this.batcher = new MessageBatcher({
      scope,
      nodeId,
      send: (to, messages) => options.send(to, messages),
      receive: (from, messages) => this.receive(from, messages),
    })
    const send: MessageBatcher['send'] = (to, message) => this.batcher.send(to, message)
    this.leases = new LeaseRenewer(options, send)
    this.requestHandler = new CoordinatorRequestHandler(options, send)
    this.failovers = new FailoverRequests(options, send)
    this.coordinator = new Coordinator(options, send)
    this.alertBroadcaster = new AlertBroadcaster(options, send, () => this.coordinator.alerts())
    this.hooks = {
      ...this.requestHandler.hooks,
      onProducerBlocked: () => this.leases.onProducerBlocked(),
    }
  }

  /** Whether this broker holds a valid lease to accept writes for the segment. */
  leased(key: SegmentKey): boolean {
    return this.leases.hasLease(key)
  }

  get moves(): MoveStatus {
    return this.coordinator.moves
  }

  hasAllLeases(): boolean {
    return this.leases.hasAllLeases()
  }

  /** Active alerts from all coordinators. */
  alerts(): readonly RangeAlert[] {
    return this.alertBroadcaster.all()
  }

  conditionOf(node: NodeId): BrokerCondition {
    return this.coordinator.brokers.conditionOf(node)
  }

  isDown(node: NodeId): boolean {
    return !this.conditionOf(node).isAlive
  }

  onBrokersChanged(listener: () => void): () => void {
    const { brokerListeners } = this.coordinator
    brokerListeners.add(listener)
    return () => brokerListeners.delete(listener)
  }

  requestFailover(key: Omit<SegmentKey, 'segment'>): void {
    this.failovers.add(key)
  }

  degradedBrokers(): ReadonlyMap<NodeId, string> {
    return this.options.degraded.all()
  }

  faults(): ClusterFaults {
    return this.options.degraded.faults
  }

  /** False if the peer is stopping, or has restarted and is still replaying its WAL. */
  isServing(node: NodeId): boolean {
    const { isStopping, isAlive, isRecovering } = this.conditionOf(node)
    return !(isStopping || (isAlive && isRecovering))
  }

  /** Whether it could grant leases. One that gossip has just revived may be replaying its WAL. */
  mayCoordinate(node: NodeId): boolean {
    const { isAbsent, isStopping } = this.conditionOf(node)
    return !isAbsent && !isStopping
  }

  /** Whether the peer is known to have replayed its WAL. */
  hasRecovered(node: NodeId): boolean {
    return this.coordinator.brokers.hasRecovered(node)
  }

  forceEnd(key: SegmentKey, end: number | undefined): Forceable | CoordinatorRedirect {
    return this.coordinator.forceEnd(key, end) ?? this.redirect(key.topicId)
  }

  isForcingEnd(key: SegmentKey): boolean {
    return this.coordinator.isForcingEnd(key)
  }

  resize(topic: Topic, request: ResizeRequest): Promise<readonly number[]> | CoordinatorRedirect {
    return this.coordinator.resize(topic, request) ?? this.redirect(topic.topicId)
  }

  reportLoad(key: SegmentKey, written: readonly PartitionBytes[]): void {
    const to = this.coordinatorOf(key.topicId)
    if (to !== undefined) this.batcher.send(to, { kind: 'partition-load', key, written })
  }

  private coordinatorOf(topicId: TopicId): NodeId | undefined {
    const { shards } = this.options
    return shards.leaderOf(shardOfTopic(topicId, shards.count))?.node
  }

  private redirect(topicId: TopicId): CoordinatorRedirect {
    const node = this.coordinatorOf(topicId)
    return { coordinator: node === this.options.nodeId ? undefined : node }
  }

  /** Dispatches segment messages and ignores metadata shard messages. */
  receive(from: NodeId, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (this.options.scope.stopped) return
      if (!('shard' in message || isHeartbeatMessage(message))) this.dispatch(from, message)
    }
  }

  private dispatch(from: NodeId, message: SegmentMessage): void {
    switch (message.kind) {
      case 'lease-answer':
        this.leases.onResponse(from, message)
        return this.options.replicas.resumeQueued()
      case 'load-report':
      case 'access-check':
      case 'brokers-down':
        return
      case 'broker-load':
      case 'range-rates':
      case 'ask-load':
      case 'balance-turn':
      case 'balance-result':
      case 'move-range':
      case 'broker-work':
      case 'work-offer':
        return this.coordinator.placer.receive(from, message)
      case 'broker-storage':
        return this.coordinator.moves.onReport(from, message)
      case 'broker-delays':
        return this.options.onDelays(from, message)
      case 'broker-faults':
      case 'link-probe':
        return this.options.onFaults(from, message)
      case 'range-alerts':
        return this.alertBroadcaster.onAlerts(from, message.alerts)
      case 'ask-end':
      case 'end-refused':
      case 'fence':
      case 'count-intact':
      case 'stage-order':
      case 'stage-after-gap':
      case 'inspect':
        return this.requestHandler.receive(from, message)
      case 'lease-request':
      case 'give-end':
      case 'fence-answer':
      case 'intact-count':
      case 'stage-report':
      case 'partition-load':
      case 'work-move':
      case 'range-awaited':
      case 'inspect-answer':
        return this.coordinator.receive(from, message)
    }
  }

  /** Moves open segments to other servers. Resolves when done, stalled or timed out. */
  async drain(withinMs: number): Promise<void> {
    const { clock } = this.options.ports
    const startMs = clock.monotonic()
    let left = this.countOpen()
    let movedMs = startMs
    this.coordinator.onOwnStop()
    this.leases.drain()
    while (!this.options.scope.stopped && left > 0 && this.liveOnOtherServers().length > 0) {
      const now = clock.monotonic()
      if (now - startMs >= withinMs) return
      if (now - movedMs >= DRAIN_STALL_MS && this.countOpen(this.countEligibleServers()) === 0)
        return
      await sleep(clock, DRAIN_POLL_MS)
      const before = left
      left = this.countOpen()
      if (left < before) movedMs = clock.monotonic()
    }
  }

  /**
   * Counts the local open segments of topics whose minimum of in-sync replicas is at most
   * `servers`.
   */
  private countOpen(servers: number = Number.POSITIVE_INFINITY): number {
    const { metadata, nodeId } = this.options
    let count = 0
    for (const { active, policy } of metadata.localTopics().values()) {
      if (policy.minInsyncReplicas > servers) continue
      for (const { segments } of active) if (segments.at(-1)?.replicas.includes(nodeId)) count++
    }
    return count
  }

  private countEligibleServers(): number {
    const { nodes } = this.options.metadata.state
    const able = (node: NodeId): boolean =>
      (nodes.get(node)?.role ?? 'removed') !== 'removed' &&
      !(this.conditionOf(node).isStopping || this.conditionOf(node).isFull)
    return countServers(
      this.liveOnOtherServers().filter(({ node }) => able(node)),
      serverId,
    )
  }

  private liveOnOtherServers(): readonly SeenBroker[] {
    const own = this.coordinator.brokers.serverOf(this.options.nodeId)
    return this.options.brokers().filter((broker) => broker.alive && serverId(broker) !== own)
  }

  usageOf(node: NodeId): BrokerUsage {
    const { cluster } = this.coordinator.placer
    const { led, held, heldRate } = cluster.of(node)
    const storedBytes = cluster.reportOf(node)?.storedBytes
    return {
      nodeId: node,
      rangesLed: led,
      openReplicas: held,
      writeBytesPerSecond: heldRate,
      storedBytes,
    }
  }

  loadOf(node: NodeId): NodeLoad {
    const { held, led } = this.coordinator.placer.cluster.of(node)
    return { held, led }
  }
}
