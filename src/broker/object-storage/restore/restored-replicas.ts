// Gives local replicas to the restored segments of the ranges that this broker leads.
//
//   choose brokers ──> each downloads and verifies a few segments ──> ReplicateSegments
//
// The choice depends only on the segments and the brokers, so a new leader finds the copies that
// were made so far. If the cluster has too few brokers, the coordinator adds replicas later.

import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { awaitsReplicas, isRestored } from '../../../core/metadata/restored-segments.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { placeSegment } from '../../../core/placement/segment-placement.ts'
import { countServers, serverId } from '../../../model/cluster/servers.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import { storageNumber } from '../../../model/segment/key.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { brokerStopping, toEastGuardError } from '../../common/errors.ts'
import type { BrokerOptions, BrokerPorts } from '../../common/options.ts'
import { type BrokerLocation, eligibleLocations } from '../../coordinator/placement/new-ranges.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import { TopicTurns } from '../tiering/topic-turns.ts'
import { rangesLedBy } from '../tiering/uploads.ts'
import { TRANSFER_CALL_MS } from '../timings.ts'
import { DOWNLOAD_SEGMENTS, DOWNLOAD_SEGMENTS_MAX, type DownloadRequest } from './downloader.ts'

/** A turn takes segments until they have this size. They go to the same brokers. */
const TURN_BYTES = 64 * MIB

interface Dependencies {
  readonly scope: Scope
  readonly options: BrokerOptions
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly calls: PeerCalls
}

export class RestoredReplicas {
  private readonly deps: Dependencies
  private readonly turns: TopicTurns
  /** Topics without restored segments. They never get one, so their changes need no scan. */
  private readonly ordinary = new Set<TopicId>()

  constructor(deps: Dependencies) {
    this.deps = deps
    this.turns = new TopicTurns(deps, {
      passMs: deps.options.retentionCheckMs,
      failure: 'restored segments could not be downloaded from the object store; brokers try again',
      topicOf: (topicId) => this.topicOf(topicId),
      turn: (topic, failures) => this.turn(topic, failures),
    })
  }

  start(): void {
    this.turns.start(this.deps.metadata.localTopics().keys())
  }

  onTopicChanged(topicId: TopicId): void {
    this.turns.onTopicChanged(topicId)
  }

  private topicOf(topicId: TopicId): Topic | undefined {
    const { metadata, options } = this.deps
    const topic = ifPresent(metadata.topic(topicId))
    if (topic === undefined) this.ordinary.delete(topicId)
    if (topic === undefined || this.ordinary.has(topicId)) return undefined
    if (!topic.ranges.some(({ segments }) => segments.some(isRestored))) this.ordinary.add(topicId)
    const awaits = rangesLedBy(topic, options.nodeId).some(({ segments }) =>
      segments.some((segment) => awaitsReplicas(topic, segment)),
    )
    return awaits ? topic : undefined
  }

  /**
   * Gives replicas to one batch of segments. Each failure moves on to the next batch, so that one
   * batch cannot block the others.
   */
  private async turn(topic: Topic, failures: number): Promise<void> {
    const { metadata, ports } = this.deps
    const requests = this.requestsOf(topic)
    const request = requests[failures % requests.length]
    if (request === undefined) return
    const copies = await this.place(request, topic.policy.replicationFactor)
    const replicas = [...copies.keys()]
    // All brokers are asked again, because the first to finish may since have lost its copies or
    // begun to drain.
    const downloaded = { ...request, segments: heldByAll(request, copies.values()) }
    const held = await Promise.all(replicas.map((node) => this.download(node, downloaded)))
    const segments = heldByAll(downloaded, held)
    const eligible = new Set(this.locations().map(({ node }) => node))
    if (segments.length === 0 || !replicas.every((node) => eligible.has(node)))
      throw new EastGuardError(
        'NOT_READY',
        'restored segments got no replicas, because their uploads are damaged, or the segments or the chosen brokers changed during the download',
      )
    const command = { ...request, segments, replicas }
    const result = await metadata.propose({ kind: 'ReplicateSegments', ...command })
    const replicated = result.ok ? result.answer.replicated : 0
    const what = 'restored segments have their local replicas'
    if (replicated > 0) ports.log.info(what, { topic: topic.name, segments: replicated })
  }

  /**
   * Groups the segments that await replicas into requests. The newest come first, because they are
   * read most and expire last.
   */
  private requestsOf(topic: Topic): readonly DownloadRequest[] {
    const { topicId } = topic
    const requests: { topicId: TopicId; range: number; segments: number[] }[] = []
    let bytes = 0
    for (const { range, segments } of rangesLedBy(topic, this.deps.options.nodeId).toReversed()) {
      for (const segment of segments.filter((one) => awaitsReplicas(topic, one)).reverse()) {
        const last = requests.at(-1)
        const joins =
          last?.range === range &&
          last.segments.length < DOWNLOAD_SEGMENTS_MAX &&
          bytes < TURN_BYTES
        if (joins) last.segments.push(storageNumber(segment))
        else requests.push({ topicId, range, segments: [storageNumber(segment)] })
        bytes = (joins ? bytes : 0) + (segment.bytes ?? 0)
      }
    }
    return requests
  }

  private locations(): readonly BrokerLocation[] {
    return eligibleLocations(this.deps.options, this.deps.metadata.state.nodes)
  }

  /**
   * Has brokers download the segments, and returns those that each holds. It fails instead of using
   * fewer brokers when some lack space, because the coordinator would then add replicas on those
   * and fill their disks.
   */
  private async place(
    request: DownloadRequest,
    replicationFactor: number,
  ): Promise<ReadonlyMap<NodeId, readonly number[]>> {
    const salt = `${request.topicId}/${request.range}/${request.segments.at(-1)}`
    const copies = new Map<NodeId, readonly number[]>()
    let brokers = this.locations().map(({ node, server, hostLabel: host, rackLabel: rack }) => {
      return { node, server, host, rack, held: 0, led: 0 }
    })
    let able = brokers
    let failure = new EastGuardError('NOT_ENOUGH_REPLICAS', 'no broker can take a replica')
    for (;;) {
      const count = Math.max(1, Math.min(replicationFactor, countServers(able, serverId)))
      if (copies.size >= count) return copies
      if (countServers(brokers, serverId) < count) throw failure
      const chosen = placeSegment(brokers, { count, keep: [...copies.keys()], salt })
      const asked = chosen.filter((node) => !copies.has(node))
      const answers = await Promise.all(
        asked.map((node) => this.download(node, request).catch(toEastGuardError)),
      )
      for (const [i, answer] of answers.entries()) {
        const node = asked[i] as NodeId
        if (!(answer instanceof EastGuardError)) {
          copies.set(node, answer)
          continue
        }
        failure = answer
        brokers = brokers.filter((broker) => broker.node !== node)
        // A broker that cannot use the object store is not waited for, because it can later copy
        // the segments from their replicas.
        if (answer.code === 'OBJECT_STORE_MISCONFIGURED')
          able = able.filter((broker) => broker.node !== node)
      }
    }
  }

  private async download(node: NodeId, request: DownloadRequest): Promise<readonly number[]> {
    while (!this.deps.scope.stopped) {
      const { held } = await this.deps.calls.call(
        node,
        DOWNLOAD_SEGMENTS,
        request,
        TRANSFER_CALL_MS,
      )
      if (held !== undefined) return held
    }
    throw brokerStopping()
  }
}

function heldByAll({ segments }: DownloadRequest, held: Iterable<readonly number[]>): number[] {
  const lists = [...held]
  return segments.filter((segment) => lists.every((list) => list.includes(segment)))
}
