// The client's connection pool and metadata cache. Topic routes are loaded through the seeds and
// reloaded when a response shows that they are stale. Also retries all requests except produce and
// consume, which have their own retry rules.

import { LruMap } from '../../base/collections/lru-map.ts'
import { DecompressionBudget } from '../../base/compression/budget.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { aborted, Backoff, type Deadline, remainingMs, sleep, within } from '../../base/timing.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { BrokerView, TopicView } from '../../model/topic/metadata.ts'
import { SCHEDULE_LOG_PREFIX } from '../../model/topic/name.ts'
import { redirectIn } from '../../model/topic/redirect.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Address } from '../../ports/streams.ts'
import { describeCluster } from '../../wire/native/cluster.ts'
import { describeTopics, type TopicDescription } from '../../wire/native/describe-topics.ts'
import type { Message } from '../../wire/native/message.ts'
import { MOVABLE, OPERATION, ORDERED_CHANGES } from '../../wire/native/operations.ts'
import type { ClientPorts } from '../ports.ts'
import { RetryClock } from '../retry-clock.ts'
import type { Telemetry } from '../telemetry/telemetry.ts'
import { CallOptionsReader } from '../validation/call-options.ts'
import { BrokerConnections } from './broker-connections.ts'
import { BrokerConnection, type ClusterIdentity, type ConnectionSettings } from './connection.ts'
import { FailoverWatch } from './failover-watch.ts'
import { FailedAttempts, isInterrupted, mostInformative, retriesTimedOut } from './failures.ts'
import { LookupBatcher } from './lookup-batcher.ts'
import { oldSchedulerError } from './old-brokers.ts'
import { addressName, type BrokerTable, brokerTable, routeOf, type TopicRoute } from './route.ts'
import { SeedCheck } from './seed-check.ts'
import { StallWarningLimit } from './stall-reporter.ts'
import {
  AFTER_CHANGE_MS,
  BROKER_ATTEMPT_MS,
  BROKER_LIST_AGE_MS_MAX,
  BROKER_LIST_TIMEOUT_MS,
  ROUTE_AGE_MS_MAX,
  SECOND_BROKER_MS,
  SEED_HELLO_MS,
} from './timings.ts'
import { changeOf, UnansweredChanges } from './unanswered-changes.ts'

const KNOWN_TOPIC_IDS_MAX = 20_000

export interface ClusterSettings extends ConnectionSettings {
  readonly seeds: readonly Address[]
  readonly requestTimeoutMs: number
  /** The client's own location, if known. */
  readonly near?: Locality
  readonly telemetry?: Telemetry | undefined
}

/** Host and rack labels; empty if unknown. */
export interface Locality {
  readonly hostLabel: string
  readonly rackLabel: string
}

const UNKNOWN_LOCALITY: Locality = { hostLabel: '', rackLabel: '' }

interface KnownRoute {
  readonly route: TopicRoute
  /** A stale route is kept to detect lookups that return an even older version. */
  stale: boolean
  /** A leader named in the route responded with NOT_LEADER. */
  denied: boolean
}

/** A topic lookup shared by concurrent callers. */
class Lookup {
  readonly topic: string
  readonly found: Promise<TopicRoute>
  resolve: (route: TopicRoute) => void = () => {}
  reject: (error: unknown) => void = () => {}
  /** The most informative failure so far. */
  lastError: EastGuardError | undefined

  constructor(topic: string) {
    this.topic = topic
    this.found = new Promise((resolve, reject) => {
      this.resolve = resolve
      this.reject = reject
    })
  }
}

interface CallDeadline extends Deadline {
  /** Limits the first attempt if there are other brokers to try. Doubles with each retry. */
  readonly firstAttemptMs?: number
  /** The broker has just responded, so a slow answer is no reason to try another. */
  readonly staysWithBroker?: true
}

/** Errors after which the request is retried on a different broker. */
const TRY_NEXT_BROKER: ReadonlySet<ErrorCode> = new Set([
  'CLUSTER_MISMATCH',
  'CONNECTION_FAILED',
  'TIMEOUT',
  'METADATA_UNAVAILABLE',
  'NOT_READY',
])

export class Cluster {
  /** Shared by the client's consumers. */
  readonly decompression: DecompressionBudget = new DecompressionBudget()
  readonly stallWarnings: StallWarningLimit = new StallWarningLimit()
  readonly ports: ClientPorts
  /** For the waits between a handler's attempts, and for nothing else. */
  readonly retryClock: Clock
  readonly settings: ClusterSettings
  readonly callOptions: CallOptionsReader
  readonly unanswered: UnansweredChanges
  private readonly seedCheck: SeedCheck
  /** From the latest topic lookup. */
  private membership: DescribeClusterResponse | undefined
  private brokers: BrokerTable | undefined
  private readonly identity: ClusterIdentity = { clusterId: undefined }
  private readonly connections = new Map<string, BrokerConnections>()
  private readonly routes = new Map<string, KnownRoute>()
  /** By name. These outlive the routes, so that a stale broker cannot bring a deleted topic back. */
  private readonly topicIds = new LruMap<string, TopicId | 'deleted'>(KNOWN_TOPIC_IDS_MAX)
  private readonly lookups = new Map<string, Lookup>()
  private readonly batcher: LookupBatcher<Lookup>
  private readonly failovers: FailoverWatch
  /** The topics whose next lookup must be linearizable. */
  private readonly needsFreshLookup = new Set<string>()
  /** Discovered brokers, tried when the seeds do not respond. */
  private discovered: readonly Address[] = []
  /** Set once a broker has answered. */
  private rediscovery: Timer | undefined
  private seed = 0
  private leftSeedAtMs = Number.NEGATIVE_INFINITY
  private keepsProcessAlive = false
  private closed = false

  constructor(ports: ClientPorts, settings: ClusterSettings) {
    this.ports = ports
    this.settings = settings
    this.retryClock = ports.timeShifts
      ? new RetryClock(ports.clock, ports.timeShifts, () => this.identity.clusterId ?? '')
      : ports.clock
    this.callOptions = new CallOptionsReader(ports.log)
    this.unanswered = new UnansweredChanges(ports.clock)
    this.seedCheck = new SeedCheck(settings.seeds, ports, settings)
    this.batcher = new LookupBatcher(ports.clock, (batch) => this.load(batch, true))
    this.failovers = new FailoverWatch(ports.clock, {
      responsive: () => this.responsive(),
      nodeIdOf: ({ hello, name }) =>
        (hello?.nodeId as NodeId | undefined) ?? this.brokers?.byAddress.get(name)?.nodeId,
    })
  }

  get near(): Locality {
    return this.settings.near ?? UNKNOWN_LOCALITY
  }

  /** The seeds and the brokers discovered so far. */
  get addresses(): readonly Address[] {
    return [...this.settings.seeds, ...this.discovered]
  }

  /** Discovers the other brokers, unless a topic lookup already has. */
  async discover(what: string, deadline: Deadline): Promise<void> {
    this.membership ??= await this.call(what, describeCluster, {}, deadline).then((cluster) => {
      this.remember(cluster)
      return cluster
    })
  }

  /**
   * Describes the cluster as a broker with a quorum sees it, and sends later calls to that broker.
   * If no known broker has one, the description is that of the first to respond.
   */
  async describe(what: string, deadline: Deadline): Promise<DescribeClusterResponse> {
    const first = await this.call(what, describeCluster, {}, deadline)
    if (!mayBeCutOff(first)) return first
    const asked = this.seedAddress()
    const waitMs = Math.min(SEED_HELLO_MS, remainingMs(this.ports.clock, deadline) / 2)
    const ask = async (address: Address, seed: number) => {
      const cluster = await this.at(address).request(
        describeCluster,
        {},
        waitMs,
        deadline.signal,
        waitMs,
      )
      if (mayBeCutOff(cluster)) throw new EastGuardError('METADATA_UNAVAILABLE', 'it has no quorum')
      return { cluster, seed }
    }
    const others = this.addresses.flatMap((address, seed) =>
      address === asked ? [] : ask(address, seed),
    )
    const found = await Promise.any(others).catch(() => undefined)
    if (found !== undefined) this.seed = found.seed
    return found?.cluster ?? first
  }

  /** Like `call`, for a request that a broker without a quorum would answer from its own view. */
  async callForView<Request, Response>(
    what: string,
    message: Message<Request, Response>,
    request: Request,
    deadline: Deadline,
  ): Promise<Response> {
    if (this.addresses.length > 1) await this.describe(what, deadline)
    return await this.call(what, message, request, { staysWithBroker: true, ...deadline })
  }

  /** The connection to `address`, or without one to the broker currently used for metadata. */
  at(address: Address | undefined): BrokerConnection {
    return this.connectionsTo(address).shared
  }

  /** Like `at`, but heartbeats and commits do not share a connection with records. */
  connectionFor(operation: number, address: Address | undefined): BrokerConnection {
    return this.connectionsTo(address).for(operation)
  }

  private connectionsTo(address: Address = this.seedAddress()): BrokerConnections {
    const name = addressName(address)
    let connections = this.connections.get(name)
    if (connections === undefined) {
      connections = new BrokerConnections(this.ports.clock, () => this.newConnection(address))
      this.connections.set(name, connections)
    }
    return connections
  }

  private newConnection(address: Address): BrokerConnection {
    const connection = new BrokerConnection(address, this.ports, this.settings, this.identity)
    connection.keepProcessAlive(this.keepsProcessAlive)
    // The others have probably been dropped too, and probing them in turn would add up.
    connection.onDroppedSilently = () => {
      for (const other of this.allConnections) other.replaceIfUnused()
    }
    connection.onSlowRequest = () => {
      for (const other of this.allConnections) other.checkSilence()
    }
    connection.onSuspect = () => this.failovers.onSuspect(connection)
    if (this.closed) connection.close()
    return connection
  }

  /** The brokers that are not suspect, those with an open connection first. */
  private responsive(): readonly BrokerConnection[] {
    const all = this.addresses.map((address) => this.connectionsTo(address))
    return all
      .flatMap((connections) => (connections.isSuspect ? [] : connections.shared))
      .sort((a, b) => Number(b.ready) - Number(a.ready))
  }

  private useAsSeed({ name }: BrokerConnection): void {
    const seed = this.addresses.findIndex((address) => addressName(address) === name)
    if (seed >= 0) this.seed = seed
  }

  /**
   * Returns whether the broker that is then used for metadata is not suspect. Before a request has
   * failed, it must be connected: the seed may only have closed an idle connection.
   */
  private leaveSuspectSeed(hasFailed: boolean = false): boolean {
    if (!this.connectionsTo().isSuspect) return true
    const [other] = this.responsive()
    if (other === undefined || !(hasFailed || other.ready)) return false
    this.useAsSeed(other)
    return true
  }

  private get allConnections(): readonly BrokerConnection[] {
    return [...this.connections.values()].flatMap(({ all }) => all)
  }

  keepProcessAlive(keeps: boolean): void {
    if (keeps === this.keepsProcessAlive) return
    this.keepsProcessAlive = keeps
    for (const connection of this.allConnections) connection.keepProcessAlive(keeps)
  }

  /** Sends a request to any broker. Retries retriable errors until the deadline, or `onRetry` throws. */
  async call<Request, Response>(
    what: string,
    message: Message<Request, Response>,
    request: Request,
    deadline: CallDeadline,
    address?: Address,
    onRetry?: (error: EastGuardError) => void,
  ): Promise<Response> {
    const { clock, random } = this.ports
    const backoff = new Backoff(random, this.settings.backoffMs, this.settings.backoffMaxMs)
    let to = address
    const failed = new FailedAttempts(message.operation)
    let mismatches = 0
    const change = ORDERED_CHANGES.has(message.operation)
      ? changeOf(message.operation, request)
      : undefined
    const isOrdered = change !== undefined
    const isMovable =
      MOVABLE.has(message.operation) || message.operation === OPERATION.INIT_TRANSACTIONS
    if (isOrdered) await this.unanswered.awaitTurn(what, change, deadline)
    const settle = (): Promise<void> =>
      this.unanswered.silentSettled(deadline.signal, deadline.atMs - AFTER_CHANGE_MS)
    for (let limitMs = deadline.firstAttemptMs ?? Infinity; ; limitMs *= 2) {
      if (deadline.signal?.aborted === true) throw aborted(deadline.signal, what)
      const sentMs = clock.monotonic()
      const leftMs = deadline.atMs - sentMs
      if (isMovable && to === undefined) this.leaveSuspectSeed()
      const seedIndex = this.seed
      const connection = this.connectionFor(message.operation, to)
      try {
        const { answerMs, helloMs } = this.attemptTimeouts(connection, Math.max(1, leftMs), limitMs)
        const stays = deadline.staysWithBroker === true && connection.ready
        const response = await connection.request(
          message,
          request,
          stays ? Math.max(1, leftMs) : answerMs,
          deadline.signal,
          helloMs,
        )
        if (this.rediscovery === undefined) this.rediscoverLater()
        if (isOrdered) await settle()
        return response
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        const wasSilent = clock.monotonic() - sentMs >= BROKER_ATTEMPT_MS && isSilence(error)
        if (isOrdered && (wasSilent || mayHaveArrived(error, connection)))
          this.unanswered.add(change, sentMs, wasSilent)
        if (isOrdered && wasSilent) connection.hasAbandonedChange = true
        // A refusal can count as success, as UNKNOWN_TOPIC does for a deletion.
        if (isOrdered && !error.retriable) await settle()
        // One broker may have been wiped while the others still form this client's cluster.
        const brokers = this.settings.seeds.length + this.discovered.length
        const skip = error.code === 'CLUSTER_MISMATCH' && ++mismatches < brokers
        if (!error.retriable && !skip) throw error
        if (error.code === 'NOT_LEADER') to = redirectIn(error).brokers[0]?.address ?? to
        const isSeedFull = to === undefined && error.code === 'STORAGE_FULL'
        const isGone = isMovable && connection.isSuspect
        if (isSeedFull || isGone || TRY_NEXT_BROKER.has(error.code)) {
          if (to === undefined) this.nextSeed(seedIndex)
          to = undefined
        }
        onRetry?.(error)
        failed.add(error, connection.ready)
        // Each attempt without a pause leaves one more broker suspect.
        const restMs = isGone && this.leaveSuspectSeed(true) ? 0 : backoff.next()
        if (clock.monotonic() + restMs >= deadline.atMs) throw failed.timedOut(what)
        if (restMs > 0) await sleep(clock, restMs, deadline.signal)
      }
    }
  }

  /**
   * Returns the topic's route, reloading it if the cached one is missing, stale or is `newerThan`.
   * Rejects with UNKNOWN_TOPIC.
   */
  async route(topic: string, deadline: Deadline, newerThan?: TopicRoute): Promise<TopicRoute> {
    const known = this.routeIfKnown(topic)
    if (known !== undefined && known !== newerThan) return known
    const what = `looking up topic '${topic}'`
    const lookup = this.lookUp(topic)
    try {
      return await within(this.ports.clock, deadline, what, lookup.found)
    } catch (error) {
      const late = error instanceof EastGuardError && error.code === 'TIMEOUT'
      const last = this.errorOf(lookup)
      throw late && last !== undefined ? retriesTimedOut(what, last) : error
    }
  }

  /**
   * Waits for the topic's next route, as after a fail-over. Undefined if none has come in about a
   * second. Only a lookup shows a deletion, or a broker's new address.
   */
  async newerRoute(route: TopicRoute): Promise<TopicRoute | undefined> {
    const { name, topicId } = route.view
    const cached = (): TopicRoute | undefined => {
      const known = this.routes.get(name)?.route
      return known?.view.topicId === topicId ? known : undefined
    }
    const before = cached()
    if (before !== undefined && before.view.version > route.view.version) return before
    const view = await this.failovers.newerThan(route.view)
    const { brokers, membership } = this
    if (view === undefined || brokers === undefined) return undefined
    const known = cached()
    if (known !== undefined && known.view.version >= view.version) return known
    const newer = routeOf(view, brokers, membership?.issues ?? [], this.ports.clock.monotonic())
    // A route that was dropped must come from a lookup.
    if (known !== undefined) this.cacheRoute(name, newer)
    return newer
  }

  /** As `route`, and rejects with CLUSTER_MISMATCH when the seeds show that writing is unsafe. */
  async routeForWriting(topic: string, deadline: Deadline): Promise<TopicRoute> {
    try {
      return await this.route(topic, deadline)
    } finally {
      // Also after a failure: the wrong cluster explains an unknown topic.
      if (this.membership !== undefined) await this.checkSeeds(`writing to '${topic}'`, deadline)
    }
  }

  /** Must precede every write. Rejects with CLUSTER_MISMATCH: see seed-check.ts. */
  async checkSeeds(what: string, deadline: Deadline): Promise<void> {
    if (!this.seedCheck.due || this.closed) return
    const membership = this.membership ?? (await this.call(what, describeCluster, {}, deadline))
    await within(this.ports.clock, deadline, what, this.seedCheck.run(membership))
  }

  /** The addresses of the brokers that answer at any of these, by node id. */
  brokersAt(
    addresses: readonly Address[],
    deadline: Deadline,
  ): Promise<ReadonlyMap<string, string>> {
    const answers = this.seedCheck.identify(addresses)
    return within(this.ports.clock, deadline, 'asking the known brokers', answers)
  }

  /** The most informative failure of the topic's pending lookup. */
  lookupError(topic: string): EastGuardError | undefined {
    return this.errorOf(this.lookups.get(topic))
  }

  /** A broker that cannot be reached is not the cause once the lookup has reached another. */
  private errorOf(lookup: Lookup | undefined): EastGuardError | undefined {
    const error = lookup?.lastError
    return error?.code === 'CONNECTION_FAILED' && this.at(undefined).ready ? undefined : error
  }

  /** The cached route, unless it is stale or expired. */
  routeIfKnown(topic: string): TopicRoute | undefined {
    const known = this.routes.get(topic)
    if (known === undefined || known.stale) return undefined
    const { route } = known
    return this.ports.clock.monotonic() - route.loadedAtMs < ROUTE_AGE_MS_MAX ? route : undefined
  }

  /** Starts a lookup unless the route is known. Its failure is ignored. */
  prefetch(topic: string): void {
    if (this.routeIfKnown(topic) === undefined && !this.lookups.has(topic))
      this.lookUp(topic).found.catch(() => {})
  }

  /** It may be out of date. */
  lastPolicyOf(topic: string): TopicView['policy'] | undefined {
    return this.routes.get(topic)?.route.view.policy
  }

  /** Caches a route and evicts expired ones. The map is ordered oldest first. */
  private cacheRoute(topic: string, route: TopicRoute): void {
    this.routes.delete(topic)
    for (const [name, known] of this.routes) {
      if (route.loadedAtMs - known.route.loadedAtMs < ROUTE_AGE_MS_MAX) break
      this.routes.delete(name)
    }
    this.routes.set(topic, { route, stale: false, denied: false })
    this.topicIds.set(topic, route.view.topicId)
  }

  /** Marks the route as stale. */
  markRouteStale(route: TopicRoute): void {
    const known = this.routes.get(route.view.name)
    if (known?.route === route) known.stale = true
  }

  /** Records NOT_LEADER. If the next lookup is no newer, later lookups use another broker. */
  onNotLeader(route: TopicRoute): void {
    const known = this.routes.get(route.view.name)
    if (known?.route === route) known.denied = true
  }

  /** A request has outlasted a fail-over, so the broker that answers lookups may not know of that. */
  onLongStall(): void {
    const nowMs = this.ports.clock.monotonic()
    if (nowMs - this.leftSeedAtMs < BROKER_ATTEMPT_MS) return
    this.leftSeedAtMs = nowMs
    this.nextSeed(this.seed)
  }

  onTopicReplaced(name: string, topicId: TopicId | 'deleted'): void {
    this.routes.delete(name)
    this.routes.delete(SCHEDULE_LOG_PREFIX + name)
    this.topicIds.set(name, topicId)
  }

  /** Drops the cached route of a topic that was altered. */
  forgetTopic(name: string): void {
    this.routes.delete(name)
  }

  /** Drops the cached route. The next lookup fails rather than return a broker's stale metadata. */
  invalidateRoute(name: string): void {
    this.routes.delete(name)
    this.needsFreshLookup.add(name)
  }

  /** Bypasses the cache, in case another client has recreated the topic. */
  freshRoute(topic: string, deadline: Deadline): Promise<TopicRoute> {
    const known = this.routes.get(topic)
    if (known !== undefined) known.stale = true
    return this.route(topic, deadline)
  }

  close(): void {
    this.closed = true
    this.rediscovery?.cancel()
    this.unanswered.close()
    this.seedCheck.close()
    for (const connection of this.allConnections) connection.close()
    this.batcher.close()
    this.failovers.close()
  }

  private seedAddress(): Address {
    const { seeds } = this.settings
    const at = this.seed % (seeds.length + this.discovered.length)
    return (at < seeds.length ? seeds[at] : this.discovered[at - seeds.length]) as Address
  }

  private remember(cluster: DescribeClusterResponse): void {
    const seeds = new Set(this.settings.seeds.map(addressName))
    const mayBeAlive = ({ state }: BrokerView): boolean =>
      state === 'alive' || (state !== 'left' && mayBeCutOff(cluster))
    this.discovered = cluster.brokers
      .filter((broker) => mayBeAlive(broker) && broker.host !== '')
      .map(({ host, clientPort: port }) => ({ host, port }))
      .filter((address) => !seeds.has(addressName(address)))
    this.rediscoverLater()
  }

  private rediscoverLater(): void {
    this.rediscovery?.cancel()
    if (this.closed) return
    const clock = this.ports.backgroundClock ?? this.ports.clock
    this.rediscovery = clock.after(BROKER_LIST_AGE_MS_MAX, () => void this.rediscover())
  }

  /** After a refusal, as of a password that has changed, only a successful call resumes this. */
  private async rediscover(): Promise<void> {
    const atMs = this.ports.clock.monotonic() + BROKER_LIST_TIMEOUT_MS
    try {
      this.remember(await this.describe('discovering the brokers', { atMs, signal: undefined }))
    } catch (error) {
      this.rediscovery?.cancel()
      this.rediscovery = undefined
      if (error instanceof EastGuardError && error.retriable) this.rediscoverLater()
    }
  }

  /** Limits one attempt so that an unresponsive broker leaves time to try the next. */
  private attemptTimeouts(
    connection: BrokerConnection,
    leftMs: number,
    limitMs: number,
  ): { readonly answerMs: number; readonly helloMs: number } {
    if (this.settings.seeds.length + this.discovered.length < 2) {
      return { answerMs: leftMs, helloMs: leftMs }
    }
    const answerMs = Math.min(leftMs, limitMs, Math.max(leftMs / 2, BROKER_ATTEMPT_MS))
    return { answerMs, helloMs: connection.ready ? answerMs : SEED_HELLO_MS }
  }

  private nextSeed(seedIndex: number): void {
    // Concurrent failures of one seed advance the index only once.
    if (this.seed === seedIndex) this.seed++
  }

  /** The newer of `view` and the cached view: a partitioned broker returns stale metadata. */
  private newest(view: TopicView, seedIndex: number): TopicView {
    const before = this.routes.get(view.name)
    const known = before?.route.view
    if (before === undefined || known?.topicId !== view.topicId) return view
    if (before.denied && view.version <= known.version) this.nextSeed(seedIndex)
    return view.version < known.version ? known : view
  }

  private lookUp(topic: string): Lookup {
    const running = this.lookups.get(topic)
    if (running !== undefined) return running
    const lookup = new Lookup(topic)
    this.lookups.set(topic, lookup)
    if (this.needsFreshLookup.delete(topic)) void this.load([lookup], false)
    else this.batcher.add(lookup)
    return lookup
  }

  /**
   * Settles the lookups, and returns how many found no change. `shared` is the description of the
   * cluster, if it was requested already. They move to a faster broker at most once.
   */
  private async load(
    lookups: readonly Lookup[],
    brief: boolean,
    shared?: Promise<DescribeClusterResponse>,
    mayMove: boolean = shared === undefined,
  ): Promise<number> {
    const moved = new AbortController()
    const deadline: CallDeadline = {
      atMs: this.ports.clock.monotonic() + this.settings.requestTimeoutMs,
      signal: moved.signal,
      // The broker that is asked may be the hung leader whose successor is wanted.
      firstAttemptMs: BROKER_ATTEMPT_MS,
    }
    const names = lookups.map(({ topic }) => topic)
    const what = `looking up ${names.length === 1 ? `topic '${names[0]}'` : `${names.length} topics`}`
    this.leaveSuspectSeed()
    const seedIndex = this.seed
    const onRetry = (error: EastGuardError): void => {
      for (const lookup of lookups) lookup.lastError = mostInformative(lookup.lastError, error)
    }
    // One topic without a metadata quorum fails the whole request, and must not hold up the others.
    let isSplit = false
    const onTopicsRetry = (error: EastGuardError): void => {
      isSplit = lookups.length > 1 && error.code === 'METADATA_UNAVAILABLE'
      if (isSplit) throw error
      onRetry(error)
    }
    const request = { names, brief }
    const topics = this.call(what, describeTopics, request, deadline, undefined, onTopicsRetry)
    const cluster = shared ?? this.call(what, describeCluster, {}, deadline, undefined, onRetry)
    if (mayMove) this.moveIfSlow([cluster, topics], moved)
    try {
      const answers = await Promise.all([topics, cluster])
      const { unchanged, unconfirmed } = this.onLoaded(
        lookups,
        answers[0].topics,
        answers[1],
        seedIndex,
        brief,
      )
      // Ids have no order, so only a linearizable lookup tells a new topic from a deleted one.
      if (unconfirmed.length > 0) void this.load(unconfirmed, false)
      return unchanged
    } catch (error) {
      if (moved.signal.aborted) return await this.load(lookups, brief, undefined, false)
      for (const lookup of lookups) {
        if (isSplit) void this.load([lookup], brief, cluster)
        else this.fail(lookup, error)
      }
      return 0
    }
  }

  /**
   * A description of the cluster waits for no shard, so a late one means a slow broker. If a second
   * broker then answers first, it takes over. In a cluster that is slow everywhere, none does.
   */
  private moveIfSlow(calls: readonly Promise<unknown>[], moved: AbortController): void {
    const first = this.at(undefined)
    // A first handshake and login may well take that long.
    if (first.hello === undefined) return
    const answered = new AbortController()
    const timer = this.ports.clock.after(SECOND_BROKER_MS, () => {
      const second = this.responsive().find((other) => other !== first)
      second?.request(describeCluster, {}, BROKER_ATTEMPT_MS, answered.signal).then(
        (cluster) => {
          if (answered.signal.aborted || mayBeCutOff(cluster)) return
          this.useAsSeed(second)
          moved.abort()
        },
        () => {},
      )
    })
    const stop = (): void => {
      timer.cancel()
      answered.abort()
    }
    Promise.race(calls).then(stop, stop)
  }

  private onLoaded(
    lookups: readonly Lookup[],
    descriptions: readonly TopicDescription[],
    cluster: DescribeClusterResponse,
    seedIndex: number,
    brief: boolean,
  ): { readonly unchanged: number; readonly unconfirmed: readonly Lookup[] } {
    const unconfirmed: Lookup[] = []
    let unchanged = 0
    if (mayBeCutOff(cluster)) this.nextSeed(seedIndex)
    this.learnLostBrokers(cluster)
    this.membership = cluster
    const brokers = brokerTable(cluster.brokers)
    this.brokers = brokers
    const nowMs = this.ports.clock.monotonic()
    if (descriptions.some((description) => 'topic' in description)) this.remember(cluster)
    for (const [i, lookup] of lookups.entries()) {
      const { topic } = lookup
      const description = descriptions[i] ?? {
        error: 'UNKNOWN_TOPIC',
        message: `there is no topic '${topic}'`,
      }
      if ('error' in description) {
        this.routes.delete(topic)
        if (description.error === 'UNKNOWN_TOPIC' && this.topicIds.get(topic) !== undefined)
          this.topicIds.set(topic, 'deleted')
        const error = new EastGuardError(description.error, description.message)
        this.fail(lookup, oldSchedulerError(topic, cluster) ?? error)
        continue
      }
      const { topicId } = description.topic
      if (brief && (this.topicIds.get(topic) ?? topicId) !== topicId) {
        unconfirmed.push(lookup)
        continue
      }
      const view = this.newest(description.topic, seedIndex)
      if (view.version === this.routes.get(topic)?.route.view.version) unchanged++
      const route = routeOf(view, brokers, cluster.issues, nowMs)
      this.cacheRoute(topic, route)
      this.lookups.delete(topic)
      lookup.resolve(route)
    }
    return { unchanged, unconfirmed }
  }

  /** Only a handshake names them, so one is repeated when a broker has been removed. */
  private learnLostBrokers({ brokers }: DescribeClusterResponse): void {
    const members = (all: DescribeClusterResponse['brokers'] = []): readonly string[] =>
      all.filter(({ role }) => role !== 'removed').map(({ nodeId }) => nodeId)
    const now = new Set(members(brokers))
    if (members(this.membership?.brokers).every((node) => now.has(node))) return
    void this.seedCheck.greet(this.seedAddress(), this.identity)
  }

  private fail({ topic, reject }: Lookup, error: unknown): void {
    this.lookups.delete(topic)
    reject(error)
  }
}

/** A broker that knows no shard's leader may be the only one that has lost them. */
function mayBeCutOff({ shards, shardsLed }: DescribeClusterResponse): boolean {
  return shards > 0 && shardsLed === 0
}

/** Whether the broker may have received a request that it has not answered. */
function mayHaveArrived(error: EastGuardError, { ready }: BrokerConnection): boolean {
  return isInterrupted(error) || (ready && (error.code === 'ABORTED' || isSilence(error)))
}

/** A broker's own TIMEOUT names a shard, and it has stopped proposing by then. */
function isSilence(error: EastGuardError): boolean {
  return isInterrupted(error) || (error.code === 'TIMEOUT' && !('shard' in error.detail))
}
