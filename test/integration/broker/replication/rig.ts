// Three in-process brokers with in-memory stores, links that can be cut and a shared metadata log.
// A fake coordinator rolls a segment when the leader reports its end, or when the test asks. The
// clock advances with event loop turns, so message latency does not depend on machine speed.

import { setImmediate as turn } from 'node:timers/promises'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { Broker } from '../../../../src/broker/broker.ts'
import { type PeerInfo, REPLICATION_DEFAULTS } from '../../../../src/broker/common/options.ts'
import { ACKS_ALL, type ProduceSink } from '../../../../src/broker/common/sinks.ts'
import { RangeFollower } from '../../../../src/broker/range/follower.ts'
import type { CoordinatorClient, Replicas } from '../../../../src/broker/range/types.ts'
import { rangeByNumber } from '../../../../src/core/metadata/lookup.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { type NodeId, nodeId, topicId } from '../../../../src/model/ids.ts'
import type { LeadersEnd, StageOutcome, StageReport } from '../../../../src/model/segment/ends.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Redirect } from '../../../../src/model/topic/redirect.ts'
import type { Address } from '../../../../src/ports/streams.ts'
import { CONTROL_DEFAULTS } from '../../../support/broker/control-defaults.ts'
import { MemoryMetadata } from '../../../support/broker/harness.ts'
import { MemoryStore } from '../../../support/broker/memory-store.ts'
import { baseParts, brokerOptions } from '../../../support/broker/parts.ts'
import { produceRequest } from '../../../support/broker/produce-request.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { createTopic } from '../../../support/metadata.ts'
import { type ManualClock, manualClock, seededRandom } from '../../../support/storage/ports.ts'
import { MemoryNet } from './net.ts'

export const A: NodeId = nodeId('aa'.repeat(16))
export const B: NodeId = nodeId('bb'.repeat(16))
export const C: NodeId = nodeId('cc'.repeat(16))
const TOPIC = topicId('00'.repeat(16))
const WITHIN_MS = 5000
/** A message and its answer take two. */
const TURNS_PER_MS = 4

export interface Node {
  readonly id: NodeId
  readonly store: MemoryStore
  readonly scope: Scope
  readonly broker: Broker
  readonly replicas: Replicas
}

interface Answer {
  readonly offset: number
  readonly code: string | undefined
}

export class Rig {
  readonly clock: ManualClock = manualClock()
  readonly net: MemoryNet = new MemoryNet()
  readonly metadata: MemoryMetadata = new MemoryMetadata(emptyState())
  readonly nodes: Map<NodeId, Node> = new Map()
  /** The replicas of the next segment, leader first. Nothing rolls while this is empty. */
  placement: readonly NodeId[] = [A, B, C]
  /** Brokers without a lease. */
  readonly unleased: Set<NodeId> = new Set()
  readonly given: LeadersEnd[] = []
  /** Of each batch that was refused. */
  readonly redirects: (Redirect | undefined)[] = []
  private readonly rolling = new Map<string, { key: SegmentKey; end: number; tailFrom: number }>()
  private tokens = 0
  private over = false

  static async make(policy: Partial<TopicPolicy> = {}): Promise<Rig> {
    const rig = new Rig()
    void rig.passTime()
    for (const id of [A, B, C]) rig.start(id)
    await rig.metadata.propose(
      createTopic({
        name: 't',
        topicId: TOPIC,
        policy: {
          ...POLICY_DEFAULTS,
          partitions: 2,
          replicationFactor: 3,
          minInsyncReplicas: 2,
          ...policy,
        },
        placement: [{ replicas: [A, B, C], token: '', stateDigest: '' }],
        timeMs: 1,
      }),
    )
    return rig
  }

  private async passTime(): Promise<void> {
    while (!this.over) {
      for (let i = 0; i < TURNS_PER_MS; i++) await turn()
      this.clock.advance(1)
    }
  }

  /** Again: on what its store holds, as another start. */
  start(id: NodeId, store: MemoryStore = new MemoryStore(this.clock), boot: number = 1): Node {
    let broker: Broker | undefined
    const metadata = new MemoryMetadata(this.metadata.state)
    // One log, of which each broker has its own view of changes.
    metadata.propose = (command) => this.metadata.propose(command)
    metadata.onChange = (listener) => this.metadata.onChange(listener)
    const data = this.net.join(id, boot, (from, of, message) =>
      broker?.onDataMessage(from, of, message),
    )

    const scope = new Scope(this.clock)
    broker = new Broker(
      scope,
      brokerOptions(id, {
        displayName: id.slice(0, 2),
        advertised: addressOf(id),
        others: () => [A, B, C].filter((other) => other !== id).map(neighbour),
        hostLabel: id,
        retentionCheckMs: 1000,
        queuedProduceBytesMax: 1024 * 1024,
        boot,
        segmentTiming: { ...REPLICATION_DEFAULTS.segmentTiming, replicaAckTimeoutMs: 300 },
      }),
      {
        ...baseParts(this.clock, seededRandom(1000 * boot + this.nodes.size)),
        metadata,
        store,
        space: async () => ({ totalBytes: 1, freeBytes: 1 }),
        data,
        control: () => this.controlOf(id),
      },
    )
    const node = { id, store, scope, broker, replicas: broker.replicas }
    this.nodes.set(id, node)
    return node
  }

  private controlOf(id: NodeId): CoordinatorClient {
    return {
      ...CONTROL_DEFAULTS,
      leased: () => !this.unleased.has(id),
      hasAllLeases: () => !this.unleased.has(id),
      hooks: {
        onProducerBlocked: () => {},
        onEndProposed: (key, given) => {
          this.given.push(given)
          if (this.placement.length > 0) this.roll(id, key, given.end, given.highWatermark)
        },
        onStaged: (key, token, outcome) => this.staged(key, token, outcome),
      },
    }
  }

  get topic(): Topic {
    return this.metadata.state.topics.get(TOPIC) as Topic
  }

  segments(): readonly Segment[] {
    return rangeByNumber(this.topic, 0)?.segments ?? []
  }

  get key(): SegmentKey {
    return { topicId: TOPIC, range: 0, segment: this.segments().at(-1)?.segment ?? 0 }
  }

  node(id: NodeId): Node {
    const node = this.nodes.get(id)
    if (node === undefined) throw new Error(`${id} does not run`)
    return node
  }

  /** Has `holder` stage the successor, and proposes it. */
  roll(holder: NodeId, key: SegmentKey, end: number, tailFrom: number): void {
    if ([...this.rolling.values()].some((roll) => roll.key.segment === key.segment)) return
    const token = `${++this.tokens}`.padStart(32, '0')
    this.rolling.set(token, { key, end, tailFrom })
    const replicas = this.placement
    this.node(holder).replicas.stage({ key, token, end, tailFrom, replicas })
  }

  readonly failedStages: StageOutcome[] = []

  private staged(key: SegmentKey, token: string, outcome: StageReport): void {
    const roll = this.rolling.get(token)
    if (roll === undefined || 'moved' in outcome) return
    this.rolling.delete(token)
    if ('failed' in outcome) {
      this.failedStages.push(outcome)
      return
    }
    void this.metadata.propose({
      kind: 'RollSegment',
      ...key,
      attempt: this.segments().find(({ segment }) => segment === key.segment)?.attempt ?? 0,
      endEntry: roll.end,
      tailFrom: roll.tailFrom,
      nextOffsets: outcome.nextOffsets,
      placement: { replicas: this.placement, token, stateDigest: outcome.stateDigest },
      timeMs: 2,
    })
  }

  produce(at: NodeId, value: string, acks: number = ACKS_ALL): Promise<Answer> {
    return this.produceBatch(at, batchOf([value]), acks)
  }

  produceBatch(at: NodeId, batch: Uint8Array, acks: number = ACKS_ALL): Promise<Answer> {
    return new Promise((resolve) => {
      const sink: ProduceSink = {
        produced: (_slot, offset) => resolve({ offset, code: undefined }),
        refused: (_slot, code, _message, redirect) => {
          this.redirects.push(redirect)
          resolve({ offset: -1, code })
        },
      }
      const { broker } = this.node(at)
      broker.partitions.produce({ ...produceRequest(TOPIC, 0, batch, sink), acks, timeoutMs: 2000 })
      broker.api.records.commit()
    })
  }

  /** Values, or the code of what went wrong. */
  async read(at: NodeId, offset: number = 0): Promise<readonly number[] | string> {
    const cursor = this.node(at).broker.partitions.cursor(TOPIC, 0, offset)
    if (cursor instanceof EastGuardError) return cursor.code
    const offsets: number[] = []
    try {
      for (;;) {
        await cursor.highWatermark()
        const entries = await cursor.next(1024)
        if (entries.length === 0) return offsets
        for (const entry of entries) offsets.push(entry.baseOffset)
        cursor.advance(entries)
      }
    } catch (error) {
      if (offsets.length > 0 && error instanceof EastGuardError) return offsets
      if (error instanceof EastGuardError) return error.code
      throw error
    }
  }

  /** Rejects when it has not come true in a while. */
  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = this.clock.monotonic() + WITHIN_MS
    while (!(await holds())) {
      if (this.clock.monotonic() > deadline) throw new Error(`${what}: not within ${WITHIN_MS} ms`)
      await turn()
    }
  }

  untilSegments(count: number): Promise<void> {
    return this.until(`there are ${count} segments`, () => this.segments().length === count)
  }

  untilReadable(at: NodeId, count: number): Promise<void> {
    return this.until(
      `${count} records are readable`,
      async () => (await this.read(at)).length === count,
    )
  }

  /** Has A roll its segment, and waits for the successor. */
  rollFirstSegment(): Promise<void> {
    this.node(A).replicas.requestRoll(this.key, 0, 'policy')
    return this.untilSegments(2)
  }

  /** Sends the values 0, 1, ... to A, one after another. */
  async produceMany(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await this.produce(A, `${i}`)
  }

  /** How many entries of the segment a broker holds. */
  entriesAt(id: NodeId, segment: number): number {
    return this.node(id).store.find({ topicId: TOPIC, range: 0, segment })?.end ?? 0
  }

  /** Of the open segment. */
  followerAt(id: NodeId): RangeFollower {
    const role = this.node(id).broker.runtimes.get(TOPIC)?.replicaOfRange(0)?.role
    if (!(role instanceof RangeFollower)) throw new Error(`${id} follows nobody`)
    return role
  }

  async stop(id: NodeId): Promise<void> {
    const { broker } = this.node(id)
    await broker.parts.data?.stop()
    await this.node(id).scope.stop()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const id of this.nodes.keys()) await this.stop(id)
    this.over = true
  }
}

export function addressOf(id: NodeId): Address {
  return { host: id.slice(0, 2), port: 2921 }
}

function neighbour(id: NodeId): PeerInfo {
  const labels = { displayName: id.slice(0, 2), hostLabel: id, rackLabel: '' }
  const client = addressOf(id)
  const ports = { client, cluster: { ...client, port: 2922 }, data: { ...client, port: 2923 } }
  return { nodeId: id, ...labels, ...ports, state: 'alive', boot: 1 }
}
