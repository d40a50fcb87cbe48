// Simulates segment coordination in virtual time. Brokers share one metadata state, and their fake
// replicas store only entry counts. Messages take a few milliseconds; isolated brokers lose them.

import { EastGuardError } from '../../../../src/base/errors.ts'
import { prng } from '../../../../src/base/prng.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { DegradedBrokers } from '../../../../src/broker/common/degraded-brokers.ts'
import { ControlPlane } from '../../../../src/broker/control/control-plane.ts'
import type { MetadataListener, MetadataLog } from '../../../../src/broker/metadata/types.ts'
import type { Replicas } from '../../../../src/broker/range/types.ts'
import type { Command, ResultOf } from '../../../../src/core/metadata/commands.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { MetadataState, Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { newTopicId, shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../../src/model/ids.ts'
import type { EndReason } from '../../../../src/model/segment/ends.ts'
import { keyText, type SegmentKey } from '../../../../src/model/segment/key.ts'
import type { Clock } from '../../../../src/ports/clock.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { type SimLog, simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { simRandom } from '../../../../src/sim/ports/random.ts'
import type { SegmentMessage, UnfitSegment } from '../../../../src/wire/peer/segments.ts'
import { CompleteMetadata } from '../../../support/broker/complete-metadata.ts'
import { createTopic, node, policy } from '../../../support/metadata.ts'
import { settle } from '../../../support/virtual-time.ts'

const SHARDS = 4
const LINK_MS = 2
const STAGE_MS = 3
const PROPOSE_MS = 5

export class Machine {
  readonly node: NodeId
  readonly log: SimLog = simLog()
  boot: number = 0
  control: ControlPlane | undefined
  scope: Scope | undefined
  oldestSyncMs: number = 0
  diskFull: boolean = false
  /** The applied index that it reports while its metadata is stalled. */
  stalledAtIndex: number | undefined
  isWriting: boolean = false
  paused: boolean = false
  /** For each staging, which are done one after the other; 0: in no time. */
  stageMs: number = 0
  private stagedMs: number = 0
  /** Off, until it goes on. */
  readonly put: (() => void)[] = []
  /** What it said. */
  readonly sent: { readonly to: NodeId; readonly message: SegmentMessage }[] = []
  /** Entries of open segments, by key; those of an earlier start cannot go on. */
  readonly entries: Map<string, number> = new Map()
  readonly earlier: Set<string> = new Set()
  readonly ended: Set<string> = new Set()
  /** What it is not sure to have all of, and why. */
  readonly doubts: Map<string, string> = new Map()
  /** The tokens of what it was to stage. */
  readonly ordered: Set<string> = new Set()
  /** A producer waits for these. */
  readonly waited: Set<string> = new Set()
  /** Sealed segments that it does not have all of. */
  readonly lacks: Set<string> = new Set()
  /** Takes the place of answers that come at once. */
  inspect: Replicas['inspect'] | undefined
  private readonly world: World

  constructor(world: World, number: number) {
    this.world = world
    this.node = node(number)
  }

  /** Segments that it leads, by the metadata. */
  led(): readonly SegmentKey[] {
    return this.world.openSegments().flatMap(({ key, segment }) => {
      return segment.replicas[0] === this.node ? [key] : []
    })
  }

  replicas(): Replicas {
    const { world } = this
    const { boot } = this
    return {
      fence: (key) => {
        const text = keyText(key)
        this.ended.add(text)
        const end = this.entries.get(text) ?? 0
        const unsure = this.doubts.get(text)
        return Promise.resolve({ boot, end, highWatermark: end, unsure })
      },
      countIntact: (key) => Promise.resolve(this.entries.get(keyText(key)) ?? 0),
      resumeQueued: () => {},
      onNewCoordinator: () => {},
      requestRoll: (key, attempt, why) => this.giveEnd(key, attempt, why),
      onRollRefused: () => {},
      stage: ({ key, token, gap = 0 }) => {
        if (this.ordered.has(token)) return
        this.ordered.add(token)
        const nowMs = world.clock.monotonic()
        this.stagedMs = Math.max(nowMs, this.stagedMs) + this.stageMs
        world.clock.after(this.stagedMs - nowMs + STAGE_MS, () => {
          if (this.boot !== boot) return
          const segment = world.open(key)
          const end = this.entries.get(keyText(key)) ?? 0
          const nextOffsets = (segment?.firstOffsets ?? []).map((offset) => offset + end + gap)
          // Only large states are staged in turn, because small ones share their syncs.
          if (this.stageMs > 0) this.control?.hooks.onStaged(key, token, { moved: 2 ** 24 })
          this.control?.hooks.onStaged(key, token, { nextOffsets, stateDigest: 'digest' })
        })
      },
      inspect: (key) => {
        if (this.inspect !== undefined) return this.inspect(key)
        const lacks = this.lacks.has(keyText(key))
        return Promise.resolve(
          lacks ? { kind: 'part', end: 0 } : { kind: 'whole', digest: 'd', bytes: 77 },
        )
      },
      digestedBlocks: () => 0,
      unfitSegments: () => this.unfit(),
      isActive: () => this.isWriting,
      sampleRates: () => [],
      sampleWork: () => undefined,
      ledShards: (among) => {
        const shards = new Set(this.led().map(({ topicId }) => shardOfTopic(topicId, SHARDS)))
        return [...(among ?? shards)]
          .filter((shard) => shards.has(shard))
          .map((shard) => ({
            shard,
            index: this.stalledAtIndex ?? world.state.appliedIndex,
          }))
      },
    }
  }

  private unfit(): readonly UnfitSegment[] {
    const unfit = this.world.openSegments().flatMap(({ key, segment }): UnfitSegment[] => {
      if (!segment.replicas.includes(this.node) || !this.earlier.has(keyText(key))) return []
      return [{ key, why: 'restarted', waited: this.waited.has(keyText(key)) }]
    })
    return unfit.toSorted((a, b) => Number(b.waited) - Number(a.waited))
  }

  giveEnd(key: SegmentKey, attempt: number, why: EndReason): void {
    const text = keyText(key)
    if (this.ended.has(text) || this.earlier.has(text)) return
    const end = this.entries.get(text) ?? 0
    this.control?.hooks.onEndProposed(key, { attempt, end, highWatermark: end, failed: [], why })
  }
}

export class World {
  readonly clock: SimClock = new SimClock()
  readonly state: MetadataState = emptyState()
  readonly machines: readonly Machine[]
  /** The leader and term of each shard. */
  readonly leaders: { node: NodeId; term: number }[]
  /** Isolated nodes. */
  readonly cut: Set<NodeId> = new Set()
  /** Nodes whose Raft leases have run out: another may lead by now. */
  /** As below feature level 6. */
  trustsLeases = true
  readonly unsure: Set<NodeId> = new Set()
  /** SWIM has noticed. */
  readonly dead: Set<NodeId> = new Set()
  /** Brokers to which the last attempt to connect has failed. */
  readonly unreachable: Set<NodeId> = new Set()
  readonly rolls: { readonly key: SegmentKey; readonly atMs: number; readonly by: NodeId }[] = []
  private readonly listeners = new Map<NodeId, Set<MetadataListener>>()
  private readonly chance = prng(1)

  constructor(count: number) {
    this.machines = Array.from({ length: count }, (_, i) => new Machine(this, i + 1))
    const [first] = this.machines as [Machine]
    this.leaders = Array.from({ length: SHARDS }, () => ({ node: first.node, term: 1 }))
    for (const { node: nodeId } of this.machines) {
      this.command({ kind: 'AddNode', nodeId })
    }
    for (const machine of this.machines) this.start(machine)
  }

  machine(number: number): Machine {
    return this.machines[number - 1] as Machine
  }

  async run(ms: number): Promise<void> {
    await this.clock.advance(ms, settle)
  }

  // Topics.

  command<C extends Command>(command: C): ResultOf<C['kind']> {
    const { result, changed } = apply(this.state, command, this.state.appliedIndex + 1)
    for (const topicId of changed) {
      const shard = shardOfTopic(topicId, SHARDS)
      for (const listeners of this.listeners.values()) {
        for (const listener of listeners) listener([topicId], shard)
      }
    }
    return result as ResultOf<C['kind']>
  }

  create(name: string, replicas: readonly number[], least: number = 1): TopicId {
    const topicId = newTopicId(name, this.chance.bytes(12))
    const chosen = policy({
      partitions: 2,
      replicationFactor: replicas.length,
      minInsyncReplicas: least,
    })
    const nodes = replicas.map((number) => node(number))
    const placement = [{ replicas: nodes, token: '', stateDigest: '' }]
    this.command(createTopic({ name, topicId, policy: chosen, placement }))
    return topicId
  }

  openSegments(): readonly { readonly key: SegmentKey; readonly segment: Segment }[] {
    const open: { key: SegmentKey; segment: Segment }[] = []
    for (const { topicId, active } of this.state.topics.values()) {
      for (const { range, segments } of active) {
        const segment = segments.at(-1)
        if (segment?.state !== 'open') continue
        open.push({ key: { topicId, range, segment: segment.segment }, segment })
      }
    }
    return open
  }

  open({ topicId }: { readonly topicId: TopicId }): Segment | undefined {
    return this.state.topics.get(topicId)?.active[0]?.segments.at(-1)
  }

  /** The first segment. */
  sealed(topicId: TopicId): Segment | undefined {
    return this.state.topics.get(topicId)?.ranges[0]?.segments[0]
  }

  replicasOf(topicId: TopicId): readonly number[] {
    return (this.open({ topicId })?.replicas ?? []).map(Number)
  }

  /** The segments in fence requests, one entry per request. */
  fenced(number: number): readonly string[] {
    return this.machine(number).sent.flatMap(({ message }) => {
      return message.kind === 'fence' ? [keyText(message.key)] : []
    })
  }

  // Machines.

  private start(machine: Machine): void {
    const { node: nodeId } = machine
    const boot = ++machine.boot
    for (const { key, segment } of this.openSegments()) {
      if (segment.replicas.includes(nodeId) && boot > 1) machine.earlier.add(keyText(key))
    }
    this.listeners.set(nodeId, new Set())
    machine.scope = new Scope(this.clockOf(machine))
    machine.control = new ControlPlane({
      scope: machine.scope,
      ports: {
        clock: this.clockOf(machine),
        random: simRandom(prng(machine.boot * 100 + Number(nodeId))),
        log: machine.log,
        metrics: simMetrics(),
      },
      wallClocks: { latest: () => this.clock.wall() },
      nodeId,
      boot,
      metadata: this.metadataOf(machine),
      shards: {
        count: SHARDS,
        leads: (shard) => {
          const leader = this.leaders[shard]
          return leader?.node === nodeId ? leader.term : undefined
        },
        holdsLease: (shard) => this.leaders[shard]?.node === nodeId && !this.unsure.has(nodeId),
        leaseIndex: (_, shard) => this.copyOf(shard).appliedIndex,
        isElecting: () => false,
        stateMachineOf: (shard) => this.copyOf(shard),
        leaderOf: (shard) => this.leaders[shard],
        rivalLeaseMs: () => 0,
        onNewTerm: () => {},
      },
      trustsLeases: () => this.trustsLeases,
      timing: SEGMENT_TIMING,
      leaseSyncMs: 100,
      brokers: () => this.seen(),
      oldestSyncMs: () => machine.oldestSyncMs,
      diskFull: () => machine.diskFull,
      diskSize: () => ({ totalBytes: 2 ** 30, reserveBytes: 0 }),
      diskUsage: () => ({ freeBytes: 2 ** 30, storedBytes: 0 }),
      autoBalance: () => false,
      drainTimeoutMs: 10_000,
      degraded: new DegradedBrokers(),
      onFaults: () => {},
      isSilent: (to) => this.unreachable.has(to),
      isUnreachable: (to) => this.unreachable.has(to),
      onDelays: () => {},
      send: (to, messages) => this.send(machine, to, messages),
      replicas: machine.replicas(),
    })
  }

  /** What it has to do while it is paused it does afterwards. */
  private clockOf(machine: Machine): Clock {
    const { clock } = this
    const after: Clock['after'] = (ms, run) =>
      clock.after(ms, () => {
        if (machine.paused) machine.put.push(run)
        else run()
      })
    return {
      monotonic: () => clock.monotonic(),
      wall: () => clock.wall(),
      after,
      nextTurn: (run) => void after(0, run),
    }
  }

  /** Isolates the broker, and has the others declare it dead. */
  lose(number: number): void {
    this.cut.add(node(number))
    this.dead.add(node(number))
  }

  /** Makes the broker the leader of every shard, in term 2. */
  elect(number: number): void {
    this.leaders.fill({ node: node(number), term: 2 })
  }

  restart(machine: Machine): void {
    this.stop(machine)
    this.start(machine)
  }

  resume(machine: Machine): void {
    machine.paused = false
    for (const run of machine.put.splice(0)) run()
  }

  stop(machine: Machine): void {
    void machine.scope?.stop()
    machine.control = undefined
    this.listeners.delete(machine.node)
  }

  private seen() {
    return this.machines.map(({ node: nodeId, boot }) => ({
      node: nodeId,
      hostLabel: nodeId,
      rackLabel: '',
      alive: !this.dead.has(nodeId),
      boot,
    }))
  }

  private send(from: Machine, to: NodeId, messages: readonly SegmentMessage[]): void {
    for (const message of messages) from.sent.push({ to, message })
    const { boot } = from
    this.clock.after(LINK_MS, () => {
      if (this.cut.has(from.node) || this.cut.has(to) || from.boot !== boot) return
      const machine = this.machines.find((one) => one.node === to)
      if (machine?.paused === false) machine.control?.receive(from.node, messages)
    })
  }

  private copyOf(
    shard: number,
  ): ReturnType<ConstructorParameters<typeof ControlPlane>[0]['shards']['stateMachineOf']> {
    const topics = new Map<TopicId, Topic>()
    for (const [topicId, topic] of this.state.topics) {
      if (shardOfTopic(topicId, SHARDS) === shard) topics.set(topicId, topic)
    }
    const state = { ...this.state, topics }
    return { appliedIndex: this.state.appliedIndex, state } as never
  }

  metadataOf(machine: Machine): MetadataLog {
    const listeners = this.listeners.get(machine.node) ?? new Set()
    const own: Pick<MetadataLog, 'propose' | 'shardOf' | 'appliedOf' | 'onChange' | 'close'> = {
      propose: (command, term) => this.propose(machine, command, term),
      shardOf: (topicId) => shardOfTopic(topicId, SHARDS),
      appliedOf: () => this.state.appliedIndex,
      onChange: (listener) => {
        listeners.add(listener)
        return () => listeners.delete(listener)
      },
      close: () => Promise.resolve(),
    }
    return Object.assign(new CompleteMetadata(this.state), own)
  }

  private propose<C extends Command>(
    { node: by }: Machine,
    command: C,
    term: number | undefined,
  ): Promise<ResultOf<C['kind']>> {
    return new Promise((resolve, reject) => {
      this.clock.after(PROPOSE_MS, () => {
        const shard = 'topicId' in command ? shardOfTopic(command.topicId, SHARDS) : 0
        if (this.cut.has(by) || (term !== undefined && term !== this.leaders[shard]?.term)) {
          reject(new EastGuardError('METADATA_UNAVAILABLE', 'another leads'))
          return
        }
        if (command.kind === 'RollSegment' || command.kind === 'ForceEnd') {
          const { topicId, range, segment } = command
          this.rolls.push({ key: { topicId, range, segment }, atMs: this.clock.monotonic(), by })
        }
        resolve(this.command(command))
      })
    })
  }
}

/** So many brokers, half a second after the creation of a topic on `replicas`. */
export async function withTopic(brokers: number, replicas: readonly number[], least?: number) {
  const world = new World(brokers)
  const topicId = world.create('a', replicas, least)
  await world.run(500)
  return { world, topicId }
}
