// Dispatches data port messages and link events to replication, staging, repair and calls.

import type { Scope } from '../base/scope.ts'
import type { NodeId } from '../model/ids.ts'
import type { DataMessage } from '../wire/data/messages.ts'
import type { BrokerOptions } from './common/options.ts'
import type { RangeContext } from './range/context.ts'
import type { TopicRuntimes } from './range/topic-runtimes.ts'
import { FileCopier } from './repair/file-copier.ts'
import { serveFiles } from './repair/file-transfer.ts'
import { RepairClient, RepairServer } from './repair/repair-transfer.ts'
import { Replacements } from './repair/replacements.ts'
import type { Channels } from './replication/channels.ts'
import { ReplicationReceiver } from './replication/replication-receiver.ts'
import { byNumber } from './rpc/broker-name.ts'
import { PeerCalls } from './rpc/peer-calls.ts'
import { SnapshotReceiver, SnapshotSender } from './staging/snapshot-transfer.ts'

export class DataPlane {
  readonly snapshotSender: SnapshotSender
  readonly calls: PeerCalls
  readonly repairClient: RepairClient
  readonly fileCopier: FileCopier
  readonly replacements: Replacements
  private readonly channels: Channels
  private readonly replicationReceiver: ReplicationReceiver
  private readonly received: SnapshotReceiver
  private readonly served: RepairServer

  constructor(
    scope: Scope,
    context: RangeContext,
    runtimes: TopicRuntimes,
    channels: Channels,
    options: Pick<BrokerOptions, 'others'>,
  ) {
    const { links } = channels
    const bulk = links.bulk ?? links
    this.channels = channels
    this.calls = new PeerCalls(context.nodeId, scope, links, byNumber(context.metadata))
    this.snapshotSender = new SnapshotSender(context, links)
    this.repairClient = new RepairClient(context, bulk)
    this.replicationReceiver = new ReplicationReceiver(context, runtimes, links)
    this.received = new SnapshotReceiver(context, links)
    this.replacements = new Replacements(context.nodeId)
    this.served = new RepairServer(context, bulk, this.replacements)
    this.fileCopier = new FileCopier(scope, context, this.calls, (node) =>
      options.others().some(({ nodeId, state }) => nodeId === node && state === 'alive'),
    )
    serveFiles(scope, context, this.calls)
    bulk.onLink((node, direction, up) => {
      if (direction === 'out') this.repairClient.onLinkChanged(node, up)
      else this.served.onLinkChanged(node)
    })
    links.onLink((node, direction, up, boot) => {
      if (direction === 'in') return this.accepted(node, up)
      context.ticker.detector.onLinkChanged(node, up, context.clock.monotonic())
      this.dialled(node, up, boot)
      if (up) this.repairClient.onConnected(node)
    })
  }

  /** The leaders and followers of this broker's open segments. */
  replicationPeers(): ReadonlySet<NodeId> {
    return new Set([...this.channels.followers, ...this.replicationReceiver.leaders])
  }

  private dialled(node: NodeId, up: boolean, boot: number): void {
    this.channels.onLinkChanged(node, up, boot)
    this.snapshotSender.onLinkChanged(node, up)
  }

  private accepted(node: NodeId, up: boolean): void {
    this.replicationReceiver.onLinkChanged(node, up)
    this.received.onLinkChanged(node)
  }

  receive(from: NodeId, boot: number, message: DataMessage): void {
    switch (message.kind) {
      case 'open':
        return this.replicationReceiver.open(from, boot, message)
      case 'append':
        return this.replicationReceiver.append(from, message)
      case 'watermarks':
        return this.replicationReceiver.watermarks(from, message)
      case 'opened':
        return this.channels.onOpened(from, boot, message)
      case 'acks':
        return this.channels.onAcks(from, message)
      case 'refuse':
        return this.channels.onRefuse(from, message)
      case 'stage':
        return this.received.receive(from, message)
      case 'stage-stored':
        return this.snapshotSender.onStored(from, message)
      case 'stage-dropped':
        return this.received.onDropped(from, message)
      case 'call':
      case 'reply':
        return this.calls.receive(from, message)
      case 'fetch':
        return this.served.receive(from, message)
      case 'fetched':
        return this.repairClient.receive(from, message)
    }
  }
}
