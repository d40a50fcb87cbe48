// Cluster membership: drives the SWIM state machine (core/swim) with network input and timers.
//
//   UDP ──> receive ─┐                         ┌─> packets ──> UDP
//   TCP <── answer ──┤                         ├─> syncs ────> TCP, one connection each; outcomes go back in
//   timer ── tick ───┼──> Swim ── take() ──────┤
//   the broker ──────┘                         ├─> events ───> hooks, log
//                                              └─> view ─────> listeners, on change
//
// `perform` executes effects after each input. A new broker sends nothing until its cluster id is
// durable; otherwise a crash could make it join or found a second cluster.
//
// SWIM treats a late tick as a process pause, so the timer always tracks `nextTick` exactly.

import { sameAddress } from '../../base/address.ts'
import { assert } from '../../base/assert.ts'
import { getU32, toHex } from '../../base/bytes.ts'
import { Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import { Scope } from '../../base/scope.ts'
import { Bootstrap } from '../../core/swim/bootstrap.ts'
import { Swim } from '../../core/swim/swim.ts'
import { ANNOUNCE_MS, ANNOUNCERS_MAX, LISTEN_MS } from '../../core/swim/timings.ts'
import {
  type Effects,
  type PacketSizes,
  SWIM_SETTINGS,
  type SwimEvent,
  type View,
} from '../../core/swim/types.ts'
import { Vacancies } from '../../core/swim/vacancies.ts'
import type {
  ClusterIdentity,
  Packet,
  Profile,
  ShardHint,
  SyncAnswer,
} from '../../model/cluster/swim.ts'
import { clusterId, type NodeId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Address, Streams } from '../../ports/streams.ts'
import { HINT_BYTES, updateBytes } from '../../wire/swim/fields.ts'
import { packetCapacity, readPacket, writePacket } from '../../wire/swim/packet.ts'
import { readSyncRequest, writeSyncAnswer } from '../../wire/swim/sync.ts'
import type { PeerInfo } from '../common/options.ts'
import { encryptedStreams } from '../transport/encryption/encrypted-streams.ts'
import { type PacketCipher, packetCipher } from '../transport/encryption/packets.ts'
import { KeyRefusals } from '../transport/encryption/refusals.ts'
import { type ClusterPort, openClusterPort } from './cluster-port.ts'
import { MembersMetrics } from './counters.ts'
import {
  logFlapping,
  logFounded,
  logInvited,
  logMemberChange,
  refusedAsOld,
  SeedLogger,
} from './event-log.ts'
import { Pings } from './pings.ts'
import { Syncs } from './syncs.ts'
import type { MembersOptions, ViewListener } from './types.ts'

const SIZES: PacketSizes = { room: packetCapacity, update: updateBytes, hint: HINT_BYTES }
const ID_BYTES = 16
const NONCE_BYTES = 4
const INVITERS_MAX = 8

interface Joining {
  resolve(cluster: ClusterIdentity): void
  reject(error: unknown): void
}

export class Members {
  private readonly options: MembersOptions
  private readonly swim: Swim
  private readonly metrics: MembersMetrics
  private readonly syncs: Syncs
  private readonly packets: PacketCipher
  private readonly pings: Pings
  private readonly keyRefusals: KeyRefusals
  private readonly seedLogger: SeedLogger
  private readonly listeners: ViewListener[] = []
  private profile: Profile
  private port: ClusterPort | undefined
  private timer: Timer | undefined
  private timerDue = Number.POSITIVE_INFINITY
  private joining: Joining | undefined
  private seeds: readonly Address[] = []
  /** Defined for a broker that started without a cluster. */
  private bootstrap: Bootstrap | undefined
  /** The members of an existing cluster that have contacted this broker before it had one. */
  private readonly inviters: Address[] = []
  /** Until then, another cluster may yet announce itself. See core/swim/vacancies.ts. */
  private listenEndMs = 0
  private isFounding = false
  private vacancies: Vacancies | undefined
  private readonly announcements: PeriodicTask
  private departed: (() => void) | undefined
  private leaving: Promise<void> | undefined
  private performing = false
  /** True while the cluster id is being persisted. All effects are held back. */
  private writing = false
  private deferredEffects: Effects | undefined
  /** Version of the view last sent to listeners. */
  private notifiedVersion = 0
  private notifiedStableSince: number | undefined
  private viewMayDiffer = true
  private readonly scope: Scope

  constructor(options: MembersOptions) {
    const { ports, nodeId, bootCount, cluster, peers, profile } = options
    const settings = { ...SWIM_SETTINGS, ...options.settings }
    this.options = options
    this.scope = new Scope(ports.clock)
    this.scope.onStop(() => {
      this.joining?.reject(stopped())
      this.departed?.()
      this.syncs.stop()
      return this.port?.close()
    })
    this.swim = new Swim(
      {
        node: nodeId,
        boot: bootCount,
        nonce: getU32(ports.random.bytes(NONCE_BYTES), 0),
        cluster,
        peers,
        profile,
        settings,
        sizes: SIZES,
        rng: () => ports.random.float(),
      },
      ports.clock.monotonic(),
    )
    this.profile = profile
    this.announcements = new PeriodicTask(
      this.scope,
      {
        intervalMs: () => ANNOUNCE_MS * Math.max(1, this.swim.table.liveCount / ANNOUNCERS_MAX),
        repeatWhile: () => this.vacancies?.isEmpty === false,
      },
      () => this.announce(),
    )
    this.seedLogger = new SeedLogger(ports.log, cluster !== undefined)
    this.metrics = new MembersMetrics(ports.metrics, this.swim)
    this.packets = packetCipher(options.clusterKeys)
    this.pings = new Pings(ports)
    this.keyRefusals = new KeyRefusals(ports)
    this.syncs = new Syncs({
      clock: ports.clock,
      streams: () => this.streams,
      timeoutMs: settings.syncTimeoutMs,
      malformed: this.metrics.malformed,
      answered: (to, answer) => this.onSyncAnswer(to, answer),
      failed: (to, reason) => {
        if (this.awaits(to)) this.seedLogger.onUnavailable(to, reason)
        this.bootstrap?.record(to, undefined)
        this.step((now) => this.swim.syncFailed(to, now))
      },
    })
  }

  // Joining and leaving.

  /** Binds the cluster port for UDP and TCP. Rejects with an error that names the address. */
  async listen(address: Address): Promise<Address> {
    assert(this.port === undefined, 'a member has one cluster port')
    const { ports, settings, clusterKeys } = this.options
    const { syncTimeoutMs } = { ...SWIM_SETTINGS, ...settings }
    const port = await openClusterPort(
      {
        ports,
        clusterKeys,
        keyRefusals: this.keyRefusals,
        syncTimeoutMs,
        onPacket: (packet, from) => this.onPacket(packet, from),
        onSync: (request) => this.onSync(request),
      },
      address,
    )
    this.port = port
    if (this.scope.stopped) await port.close()
    // No other cluster can expect a member at a port that the system has chosen.
    if (address.port !== 0) this.listenEndMs = ports.clock.monotonic() + LISTEN_MS
    const bound = port.address ?? address
    const { cluster } = this.profile
    if (cluster.port === 0) this.setProfile({ cluster: { ...cluster, port: bound.port } })
    return bound
  }

  /** Cluster port connections other than syncs, for the control transport. Requires `listen`. */
  get streams(): Streams {
    const { port } = this
    assert(port !== undefined, 'the cluster port is open')
    return port.streams
  }

  /**
   * Resolves after syncing with the cluster, retrying seeds indefinitely. A broker with no other
   * seeds founds a cluster or resumes its own. Rejects with the error from `onCluster`,
   * BROKER_STOPPED, or DATA_DIR_MISMATCH if peers know a later boot of this node.
   */
  join(seeds: readonly Address[]): Promise<ClusterIdentity> {
    assert(
      this.port !== undefined && this.joining === undefined,
      'join is called once, after listen',
    )
    this.seeds = seeds
    this.vacancies = new Vacancies(this.swim.table, [...seeds, ...this.options.peers])
    if (this.cluster === undefined) {
      this.bootstrap = new Bootstrap(this.options.nodeId, this.profile.cluster, seeds)
    }
    return new Promise((resolve, reject) => {
      this.joining = { resolve, reject }
      if (this.scope.stopped) reject(stopped())
      this.step((now) => this.swim.join(seeds, now))
    })
  }

  /** Resolves once a lone broker has had time to hear of a cluster that expects a member here. */
  async listenForOthers(): Promise<void> {
    const leftMs = this.listenEndMs - this.scope.clock.monotonic()
    if (leftMs > 0 && this.swim.namedCluster?.lone !== false) await this.scope.sleep(leftMs)
  }

  /** Leaves gracefully until the next boot. Resolves when peers have been notified. */
  leave(): Promise<void> {
    this.leaving ??= new Promise((resolve) => {
      this.departed = resolve
      this.step((now) => this.swim.leave(now))
      // An inactive member has nothing to announce.
      if (this.scope.stopped || this.swim.nextTick === Number.POSITIVE_INFINITY) resolve()
    })
    return this.leaving
  }

  /** Stops without notifying peers, like a crash. Transport links stay open. */
  stop(): Promise<void> {
    return this.scope.stop()
  }

  // Announcements.

  setProfile(change: Partial<Profile>): void {
    this.profile = { ...this.profile, ...change }
    this.step((now) => this.swim.setProfile(this.profile, now))
  }

  /** Gossips that this broker leads the shard. */
  lead(shard: number, term: number): void {
    const { nodeId } = this.options
    this.step((now) => this.swim.lead({ shard, term, leader: nodeId }, now))
  }

  onConnectionFailed(node: NodeId): void {
    this.step((now) => this.vacancies?.onConnectionFailed(node, now))
  }

  // Pings.

  /** Asks whether the peer's process runs. Requires feature level 6. */
  ping(node: NodeId): void {
    const address = this.addressOf(node)
    if (address !== undefined) this.port?.send(this.pings.next(node), address)
  }

  /** Subscribes to the first answer to each recent ping. */
  onPingAnswer(listener: (node: NodeId) => void): void {
    this.pings.onAnswer(listener)
  }

  // Queries.

  /** Undefined until this broker has joined or founded a cluster. */
  get cluster(): ClusterIdentity | undefined {
    return this.swim.cluster
  }

  /**
   * How many brokers with empty data directories found the cluster together, if this is one of
   * them; otherwise 0.
   */
  get expectedBrokers(): number {
    return this.bootstrap?.expectedBrokers ?? 0
  }

  /** Also resolves dead members, which may only be partitioned. */
  addressOf(node: NodeId): Address | undefined {
    return this.swim.memberOf(node)?.profile.cluster
  }

  serverOf(node: NodeId): NodeId | undefined {
    const member = this.swim.memberOf(node)
    return member && (member.profile.server ?? node)
  }

  dataAddressOf(node: NodeId): Address | undefined {
    return this.swim.memberOf(node)?.profile.data
  }

  /** Wraps another port's streams in encryption if a cluster key is set. */
  withEncryption(streams: Streams): Streams {
    const { clusterKeys } = this.options
    return clusterKeys === undefined
      ? streams
      : encryptedStreams(streams, clusterKeys, this.keyRefusals)
  }

  leaderOf(shard: number): ShardHint | undefined {
    return this.swim.leaderOf(shard)
  }

  /** Other known brokers that have not left. */
  neighbours(): readonly PeerInfo[] {
    return this.known().filter(({ state }) => state !== 'left')
  }

  withoutUdp(): readonly NodeId[] {
    return this.swim.withoutUdp()
  }

  /** All other known brokers. */
  known(): readonly PeerInfo[] {
    const all: PeerInfo[] = []
    for (const { member } of this.swim.table.all()) {
      const { node: nodeId, state, boot } = member
      const { name: displayName, hostLabel, rackLabel, cluster, client, data } = member.profile
      all.push({
        nodeId,
        displayName,
        hostLabel,
        rackLabel,
        state,
        boot,
        cluster,
        client,
        data,
        ...(member.profile.server !== undefined && { server: member.profile.server }),
        ...(member.profile.kafka !== undefined && { kafka: member.profile.kafka }),
      })
    }
    return all
  }

  view(): View {
    return this.swim.view()
  }

  /** Subscribes to changes of the view's `version` or `stableSince`. */
  onView(listener: ViewListener): void {
    this.listeners.push(listener)
  }

  // Network input.

  private onPacket(bytes: Uint8Array, from: Address): void {
    if (this.pings.receive(bytes)) return
    // No reply may be sent yet, so drop the packet. SWIM tolerates loss.
    if (this.writing) return
    const plain = this.packets.decrypt(bytes)
    if (plain === undefined) return this.metrics.undecryptable.add(1)
    const packet = this.tryDecode(() => readPacket(plain))
    if (packet === undefined) return
    if (this.cluster === undefined) this.onInvited(packet, from)
    this.step((now) => this.swim.receive(packet, from, now))
  }

  private onInvited(packet: Packet, from: Address): void {
    const sender = packet.updates.find(({ member }) => member.node === packet.from)
    const address = sender?.member.profile.cluster ?? from
    const { inviters } = this
    if (inviters.length < INVITERS_MAX && !inviters.some((known) => sameAddress(known, address)))
      inviters.push(address)
  }

  private onSync(bytes: Uint8Array): Uint8Array | undefined {
    if (this.writing || this.scope.stopped) return undefined
    const request = this.tryDecode(() => readSyncRequest(bytes))
    if (request === undefined) return undefined
    const answer = this.swim.answerSync(request, this.options.ports.clock.monotonic())
    this.perform()
    const noMember = answer.kind === 'sync-refused' && answer.reason === 'no-member'
    const empty = noMember && this.cluster === undefined ? this.bootstrap?.answer() : undefined
    return writeSyncAnswer(empty ?? answer)
  }

  private onSyncAnswer(to: Address, answer: SyncAnswer): void {
    // A broker that is storing the cluster it founded must not adopt another one.
    if (this.writing && this.cluster === undefined) {
      return this.step((now) => this.swim.syncFailed(to, now))
    }
    if (this.awaits(to)) this.seedLogger.onResponse(to, answer, this.bootstrap)
    if (answer.kind === 'sync-answer') this.vacancies?.onAnswer(to, answer.from)
    else if (answer.reason === 'itself') this.vacancies?.onAnswer(to, this.options.nodeId)
    this.step((now) => this.swim.syncAnswered(to, answer, now))
    if (this.cluster !== undefined || this.writing || this.scope.stopped) return
    this.bootstrap?.record(to, answer)
    if (this.bootstrap?.elected === true) this.foundUnlessInvited()
  }

  private tryDecode<T>(read: () => T): T | undefined {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof Truncated)) throw error
      this.metrics.malformed.add(1)
      return undefined
    }
  }

  // Effects.

  private step(act: (now: number) => void): void {
    if (this.scope.stopped) return
    act(this.options.ports.clock.monotonic())
    this.perform()
  }

  private perform(): void {
    // On re-entry from a hook, the outer loop picks up the new effects.
    if (this.performing) return
    this.performing = true
    try {
      while (!this.writing && !this.scope.stopped) {
        const effects = this.deferredEffects ?? this.swim.take()
        this.deferredEffects = undefined
        if (isEmpty(effects)) break
        this.execute(effects)
      }
    } finally {
      this.performing = false
    }
    this.metrics.update()
    this.arm()
    if (this.cluster !== undefined && this.vacancies?.isEmpty === false) this.announcements.start()
    this.notifyView()
  }

  private execute(effects: Effects): void {
    for (const event of effects.events) {
      if (event.kind !== 'cluster') continue
      const events = effects.events.filter((other) => other !== event)
      this.write(event.cluster, false, () => {
        this.deferredEffects = { ...effects, events }
      })
      return
    }
    for (const { to, packet } of effects.packets) {
      this.port?.send(this.packets.encrypt(writePacket(packet)), to)
    }
    for (const { to, request } of effects.syncs) this.syncs.start(to, request)
    for (const event of effects.events) this.onEvent(event)
    if (effects.events.length > 0) this.viewMayDiffer = true
  }

  /** Persists the cluster identity, holding back all effects meanwhile. */
  private write(cluster: ClusterIdentity, founder: boolean, onWritten: () => void): void {
    this.writing = true
    this.options.hooks.onCluster(cluster, founder).then(
      () => {
        this.writing = false
        if (this.scope.stopped) return
        onWritten()
        this.perform()
      },
      (error: unknown) => {
        // Nothing was sent as a member, so no graceful leave is needed.
        this.joining?.reject(error)
        void this.stop()
      },
    )
  }

  private announce(): void {
    this.step((now) => {
      for (const to of this.vacancies?.nextRound(now) ?? []) this.swim.announce(to)
    })
  }

  private foundUnlessInvited(): void {
    if (this.isFounding) return
    this.isFounding = true
    const decide = (): void => {
      if (this.cluster !== undefined || this.writing) return
      if (this.inviters.length === 0 || this.listenEndMs === 0) return this.found()
      logInvited(this.options.ports.log, this.inviters)
      this.bootstrap = undefined
      this.seeds = [...this.seeds, ...this.inviters]
      this.step((now) => this.swim.join(this.seeds, now))
    }
    const leftMs = this.listenEndMs - this.scope.clock.monotonic()
    if (leftMs > 0) this.scope.after(leftMs, decide)
    else decide()
  }

  private found(): void {
    const { ports, metadataShards: shards } = this.options
    const id = clusterId(toHex(ports.random.bytes(ID_BYTES)))
    const cluster = { id, foundedMs: ports.clock.wall(), shards }
    this.write(cluster, true, () => {
      logFounded(ports.log, cluster, this.seeds.length > 0 && this.expectedBrokers === 0)
      this.swim.found(cluster, ports.clock.monotonic())
    })
  }

  private onEvent(event: SwimEvent): void {
    const { hooks, ports, nodeId, bootCount } = this.options
    const { log } = ports
    switch (event.kind) {
      case 'cluster':
        return
      case 'no-seeds':
        return this.foundUnlessInvited()
      case 'joined':
        return this.onJoined()
      case 'member':
        logMemberChange(log, event)
        return hooks.onMember?.(event.member, event.was, event.restarted)
      case 'held':
        return logFlapping(log, event)
      case 'forgotten':
        return log.info('removed a long-absent broker from the member list', { node: event.node })
      case 'hint':
        return hooks.onHint?.(event.hint)
      case 'foreign-cluster': {
        const { cluster, from, yields } = event
        log.warn('detected brokers of another cluster', { cluster: cluster.id, yields, from })
        return hooks.onForeign(cluster, yields, from)
      }
      case 'refused': {
        const error = refusedAsOld(nodeId, bootCount, event.boot)
        log.error(error.message, { hint: error.hint })
        this.joining?.reject(error)
        return hooks.onRefused(event.boot)
      }
      case 'departed':
        return this.departed?.()
    }
  }

  /** Whether the join is waiting for this seed. Unreachable stored peers are not logged. */
  private awaits(to: Address): boolean {
    return !this.swim.joined && this.seeds.some((seed) => sameAddress(seed, to))
  }

  private onJoined(): void {
    const { cluster } = this.swim
    assert(cluster !== undefined, 'a joined broker has a cluster identity')
    const brokers = this.swim.table.liveCount
    this.options.ports.log.info('joined the cluster', { cluster: cluster.id, brokers })
    this.joining?.resolve(cluster)
  }

  private notifyView(): void {
    const { table, cluster } = this.swim
    if (this.writing || cluster === undefined) return
    // Building a view scans all members, and most packets change nothing.
    if (!this.viewMayDiffer && table.version === this.notifiedVersion) return
    this.viewMayDiffer = false
    const view = this.swim.view()
    if (view.version === this.notifiedVersion && view.stableSince === this.notifiedStableSince)
      return
    this.notifiedVersion = view.version
    this.notifiedStableSince = view.stableSince
    for (const listener of this.listeners) listener(view)
  }

  private arm(): void {
    const due = this.writing || this.scope.stopped ? Number.POSITIVE_INFINITY : this.swim.nextTick
    if (due === this.timerDue) return
    this.timer?.cancel()
    this.timer = undefined
    this.timerDue = due
    if (due === Number.POSITIVE_INFINITY) return
    this.timer = this.scope.after(due - this.scope.clock.monotonic(), () => {
      this.timerDue = Number.POSITIVE_INFINITY
      this.step((now) => this.swim.tick(now))
    })
  }
}

function isEmpty({ packets, syncs, events }: Effects): boolean {
  return packets.length === 0 && syncs.length === 0 && events.length === 0
}

function stopped(): EastGuardError {
  return new EastGuardError('BROKER_STOPPED', 'the broker is shutting down')
}
