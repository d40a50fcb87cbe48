// A simulated cluster with the default timings under an open-loop load, in which brokers can be slowed.

import assert from 'node:assert/strict'
import type { Credentials } from '../../../src/client/admin/access-api.ts'
import type { ClientOptions } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { featureLevel } from '../../../src/core/metadata/features.ts'
import { activeRange } from '../../../src/core/metadata/lookup.ts'
import type { Segment, Topic } from '../../../src/core/metadata/types.ts'
import { CLUSTER_SHARD, shardOfTopic } from '../../../src/model/cluster/shards.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Metrics } from '../../../src/ports/metrics.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { currentCopies } from '../../../src/sim/checkers/segment-files.ts'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { brokerHost, CLIENT_PORT } from '../../../src/sim/settings.ts'
import { login, REQUIRED } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { watched } from '../run.ts'
import { TappedCluster } from '../traffic/cluster.ts'

/** No send takes this long in an undisturbed simulation, even during a roll. */
export const NORMAL_MS = 50

export type Role = 'follower' | 'leader' | 'coordinator'

/** Ends a fault. */
export type Recover = () => void

interface Send {
  readonly topic: string
  readonly id: number
  readonly atMs: number
  tookMs?: number
}

export function slowRun(seed: number, script: (run: SlowRun) => Promise<void>): Promise<void> {
  return watched((loop) => {
    const run = new SlowRun(seed, loop)
    return run.finish(
      script(run).then(() => run.checkRecords()),
      3_600_000,
    )
  })
}

export class SlowRun extends TappedCluster {
  topics: readonly string[] = []
  sendEveryMs = 40
  valueBytes = 16
  /** The share of a core that each broker reports to use. */
  readonly cpuShares: Map<number, number> = new Map()
  zones: readonly string[] = []
  /** Applied at a broker's next start. */
  readonly settings: Map<number, Partial<ServerSettings>> = new Map()
  private connected: EastGuardClient | undefined

  private readonly sends: Send[] = []
  private stopLoad = async (): Promise<void> => {}

  get now(): number {
    return this.world.clock.monotonic()
  }

  get client(): EastGuardClient {
    return (this.connected ??= this.connect())
  }

  /** Call it before `begin`. `client` is then the first administrator. */
  requireLogins(): void {
    this.auth = REQUIRED
  }

  /** A client on a host of its own, which first asks `seeds`. */
  newClient(
    credentials?: Credentials,
    seeds: readonly number[] = this.all,
    options: ClientOptions = {},
  ): EastGuardClient {
    const addresses = seeds.map((broker) => `${brokerHost(broker)}:${CLIENT_PORT}`)
    return this.cluster.connect({ seeds: addresses, credentials, ...options })
  }

  protected override connect(): EastGuardClient {
    return this.auth === undefined ? super.connect() : this.newClient(login('admin'))
  }

  protected override settingsOf(broker: number): Partial<ServerSettings> {
    return this.settings.get(broker) ?? {}
  }

  protected override configOf(broker: number): TappedCluster['config'] {
    const zone = this.zones[broker]
    return zone === undefined ? {} : { rack_label: zone }
  }

  protected override metricsOf(broker: number): Partial<Metrics> {
    let [totalMs, atMs] = [0, this.now]
    return {
      cpuMs: () => {
        totalMs += (this.now - atMs) * (this.cpuShares.get(broker) ?? 0)
        atMs = this.now
        return totalMs
      },
    }
  }

  async begin(brokers: number, config: TappedCluster['config'] = {}): Promise<void> {
    this.config = { metadata_shards: 8, auto_balance: 'off', ...config }
    await this.form(brokers)
  }

  async createTopics(count: number, policy: Partial<TopicPolicy> = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      const name = `topic-${this.topics.length}`
      await this.client.admin().createTopic(name, { policy: { partitions: 2, ...policy } })
      this.topics = [...this.topics, name]
    }
  }

  /** Starts the brokers, creates the topics and puts them under load. */
  async beginLoaded(brokers: number, topics: number, policy?: Partial<TopicPolicy>): Promise<void> {
    await this.begin(brokers)
    await this.createTopics(topics, policy)
    await this.startLoad()
  }

  /** Keeps one topic, and returns a broker that has only this role in it. */
  async topicWith(role: Role, policy: Partial<TopicPolicy> = {}): Promise<number> {
    for (;;) {
      await this.createTopics(1, policy)
      await this.pause(200)
      const name = this.topics.at(-1) ?? assert.fail()
      const { topicId } = this.topic(name)
      const { shards } = this.cluster.broker(0)
      const coordinator = this.cluster.indexOf(
        shards.leaderOf(shardOfTopic(topicId, shards.count))?.node,
      )
      const [leader, ...followers] = this.replicasOf(name)
      const found = {
        follower: followers.find((broker) => broker !== coordinator),
        leader: leader === coordinator ? undefined : leader,
        coordinator: this.replicasOf(name).includes(coordinator) ? undefined : coordinator,
      }[role]
      if (found === undefined) continue
      this.topics = [name]
      return found
    }
  }

  /** Sends to the topics in turn, whether or not earlier sends have been answered. */
  async startLoad(warmUpMs: number = 8000): Promise<void> {
    const producer = this.client.producer({ lingerMs: 0, deliveryTimeoutMs: 120_000 })
    const send = (): void => {
      const id = this.sends.length
      const topic = this.topics[id % this.topics.length] ?? assert.fail()
      const sent: Send = { topic, id, atMs: this.now }
      this.sends.push(sent)
      const value = String(id).padEnd(this.valueBytes)
      producer.send({ topic, partition: 0, value }).then(
        () => {
          sent.tookMs = this.now - sent.atMs
        },
        (error: unknown) => this.violation(`a send failed: ${String(error)}`),
      )
      timer = this.world.clock.after(this.sendEveryMs, send)
    }
    let timer = this.world.clock.after(0, send)
    this.stopLoad = () => {
      timer.cancel()
      return producer.flush()
    }
    await this.pause(warmUpMs)
  }

  /** Every send is stored once, in order. */
  async checkRecords(): Promise<void> {
    await this.stopLoad()
    for (const topic of this.topics) {
      const ids = (await readValues(this.client, topic, { from: 'earliest' })).map(Number)
      const sent = this.sends.filter((send) => send.topic === topic).map(({ id }) => id)
      assert.deepEqual(ids, sent)
    }
  }

  /** Waits until the broker is degraded, and holds no open segment of the load's topics or `others`. */
  async untilLeft(broker: number, ...others: readonly string[]): Promise<void> {
    await this.cluster.until('the broker is degraded', () => this.degraded.includes(broker), 5000)
    await this.cluster.until('it is left', () => this.openSegmentsOn(broker, others) === 0, 5000)
  }

  /** For three brokers, where each open segment needs all of them. */
  async untilBack(broker: number, ...others: readonly string[]): Promise<void> {
    await this.cluster.until(
      'the broker is no longer degraded',
      () => this.degraded.length === 0,
      30_000,
    )
    const open = (): number =>
      [...this.topics, ...others].flatMap((name) => this.openSegments(name)).length
    await this.cluster.until(
      'it is back',
      () => this.openSegmentsOn(broker, others) === open(),
      10_000,
    )
  }

  /** Runs `step` with pauses between, until the returned function is called. */
  repeat(pauseMs: number, step: () => Promise<unknown>): () => Promise<void> {
    let isRunning = true
    const loop = async (): Promise<void> => {
      for (; isRunning; await this.pause(pauseMs)) await step()
    }
    const done = loop().catch((error: unknown) =>
      this.violation(error instanceof Error ? String(error.stack) : String(error)),
    )
    return () => {
      isRunning = false
      return done
    }
  }

  /** The longest latency of the sends since `fromMs`, counting unanswered ones by their age. */
  slowestSince(fromMs: number): number {
    const sends = this.sends.filter(({ atMs }) => atMs >= fromMs)
    assert.ok(sends.length > 0)
    return Math.max(...sends.map(({ atMs, tookMs = this.now - atMs }) => tookMs))
  }

  /** The topics that went without an acknowledgement for `pauseMs` more than once. */
  pausedRepeatedly(pauseMs: number): readonly string[] {
    return this.topics.filter((name) => {
      const timesMs = this.sends
        .filter(({ topic }) => topic === name)
        .map(({ atMs, tookMs = this.now - atMs }) => atMs + tookMs)
      return timesMs.filter((ms, i) => ms - (timesMs[i - 1] ?? ms) >= pauseMs).length > 1
    })
  }

  /** When the last send that took more than `limitMs` was made. */
  lastSlowSendMs(limitMs: number): number {
    const isSlow = ({ atMs, tookMs = this.now - atMs }: Send): boolean => tookMs > limitMs
    return this.sends.findLast(isSlow)?.atMs ?? 0
  }

  // Faults.

  /** Each durable write and sync takes `delayMs()` longer. */
  slowDisk(broker: number, delayMs: (bytes: number) => number): Recover {
    const { disk } = this.cluster.machine(broker)
    const { before } = disk
    disk.before = ({ kind, path, bytes = 0 }) => {
      const isLog = kind === 'write' && /^(wal|journal)\/\d/.test(path)
      const ms = isLog || kind === 'sync' || kind === 'syncDir' ? delayMs(bytes) : 0
      return ms > 0 ? this.pause(ms) : undefined
    }
    return () => {
      disk.before = before
    }
  }

  stallDisk(broker: number, forMs: number, everyMs: number): Recover {
    return this.slowDisk(broker, () => forMs - (this.now % everyMs))
  }

  /** Adds `ms` to the round trips between the broker and `others`. */
  slowLinks(broker: number, ms: number, others: readonly number[] = this.all): Recover {
    const set = (latencyMs: readonly [number, number]): void => {
      for (const other of others.filter((other) => other !== broker)) {
        this.world.network.change(brokerHost(broker), brokerHost(other), { latencyMs })
        this.world.network.change(brokerHost(other), brokerHost(broker), { latencyMs })
      }
    }
    set([ms / 2, ms / 2 + 1])
    return () => set([0.1, 1])
  }

  /** Every link between brokers loses this share of its packets. */
  losePackets(packetLoss: number): void {
    for (const from of this.all)
      for (const to of this.all.filter((to) => to !== from))
        this.world.network.change(brokerHost(from), brokerHost(to), { packetLoss })
  }

  /** The process runs for `runsMs`, and then not for `pausedMs`. */
  starve(broker: number, pausedMs: number, runsMs: number = 10): Recover {
    const process = this.cluster.machine(broker).lastProcess
    const { clock } = this.world
    const pause = (): void => {
      process.pause()
      timer = clock.after(pausedMs, () => {
        process.resume()
        timer = clock.after(runsMs, pause)
      })
    }
    let timer = clock.after(0, pause)
    return () => {
      timer.cancel()
      process.resume()
    }
  }

  /** For this long from now, a start does not get past the recovery of the log. */
  slowStart(broker: number, forMs: number): void {
    const untilMs = this.now + forMs
    this.cluster.machine(broker).disk.before = ({ kind, path }) =>
      kind === 'read' && path.startsWith('inventory') && this.now < untilMs
        ? this.pause(untilMs - this.now)
        : undefined
  }

  async drain(broker: number): Promise<void> {
    await this.client.admin().setBrokerRole(this.cluster.broker(broker).nodeId, 'draining')
  }

  // What the cluster has done.

  get all(): readonly number[] {
    return [...this.cluster.machines.keys()]
  }

  get degraded(): readonly number[] {
    return this.all.filter((broker) => this.cluster.machine(broker).isDegraded)
  }

  get rolls(): number {
    return this.topics
      .flatMap((name) => this.openSegments(name))
      .reduce((sum, { segment }) => sum + segment - 1, 0)
  }

  get openReplicas(): number {
    return this.topics
      .flatMap((name) => this.openSegments(name))
      .reduce((sum, { replicas }) => sum + replicas.length, 0)
  }

  get featureLevel(): number {
    return featureLevel(this.cluster.broker(0).shards.stateMachineOf(CLUSTER_SHARD).state)
  }

  /** The number of the topic's segments in the broker's files. */
  copiesOn(broker: number, name: string): number {
    const { topicId } = this.topic(name)
    const keys = [...currentCopies(this.cluster.machine(broker).disk).keys()]
    return keys.filter((key) => key.startsWith(topicId)).length
  }

  /** Of the partition's open segment, leader first. */
  replicasOf(name: string, partition: number = 0): readonly number[] {
    const open = activeRange(this.topic(name), partition)?.segments.at(-1)
    return open?.replicas.map((node) => this.cluster.indexOf(node)) ?? []
  }

  /** Of the load's topics and `others`. */
  openSegmentsOn(broker: number, others: readonly string[] = []): number {
    const { nodeId } = this.cluster.broker(broker)
    const open = [...this.topics, ...others].flatMap((name) => this.openSegments(name))
    return open.filter(({ replicas }) => replicas.includes(nodeId)).length
  }

  shardsOf(broker: number): { readonly led: number; readonly votes: number } {
    const { shards, nodeId } = this.cluster.broker(broker)
    const all = Array.from({ length: shards.count }, (_, shard) => shards.view(shard))
    return {
      led: all.filter((view) => view?.role === 'leader').length,
      votes: all.filter((view) => view?.members.voters.includes(nodeId)).length,
    }
  }

  private openSegments(name: string): readonly Segment[] {
    return this.topic(name).active.flatMap(({ segments }) => segments.slice(-1))
  }

  private topic(name: string): Topic {
    const topics = newestTopics(this.cluster.brokers)
    return topics.find((topic) => topic.name === name) ?? assert.fail(`no topic ${name}`)
  }
}
