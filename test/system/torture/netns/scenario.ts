// Partitions and reconnects three broker hosts while clients write. Runs inside a sandbox.
//
//   links    up ── cut ──────────────── restored ── up
//   writers  ├─ continue through a majority ──────────┤ read acknowledged records at each replica
//   one client     ├─ isolated: gets errors ─┤├─ can write again
//
// The cluster must recover without restarting any broker.

import { type Prng, prng } from '../../../../src/base/prng.ts'
import { unsettled } from '../../../../src/cli/commands/settled.ts'
import type { BrokerInfo, ClusterInfo } from '../../../../src/client/api.ts'
import { EastGuard } from '../../../../src/index.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import { metricsOf } from '../../../support/broker-process.ts'
import { ADMIN, CA, Deployment, loginAs, SERVICE } from '../../../support/deployment.ts'
import { type LocalBroker, LocalCluster } from '../../../support/local-cluster.ts'
import { pause, secondsSince, within } from '../../../support/time.ts'
import { Waits } from '../metadata/cpu-starvation.ts'
import { cut, DATA_PORT, type Fault, last, type Roles } from './faults.ts'
import { type Host, Hosts } from './hosts.ts'
import { IsolatedClient, TOLD_MS, type Told, type Way } from './isolated-client.ts'
import { THINK_MS, TopicLoad } from './load.ts'
import { QuietPeriods } from './quiet-periods.ts'

const BROKERS = 3
/** Topics per round, with leaders spread over the brokers. */
const TOPICS = 4
const PARTITIONS = 2
/** A single shard makes its leader easy to find: the only broker that leads any. */
const FLAGS = [
  '--metadata-shards=1',
  '--default-segment-bytes=1MiB',
  `--data-port=${DATA_PORT}`,
  '--log-level=info',
]
/** Lease duration plus timer slack. */
const LAPSED_MS = 2500
/** In a brief run, how long full load continues after links change. */
const RUSH_MS = 500
const WHOLE_MS = 60_000
const POLL_MS = 1000
const LED_MS = 10_000
/** A leader has lost its lease; a follower names the leader. */
const BROKERS_REASON = /this broker has no leader lease|is led by node/
/** What the leader said, or, beside a follower, that the leader is out of reach. */
const SDKS_REASON = {
  leader: /this broker has no leader lease|without a lease|METADATA_UNAVAILABLE/,
  follower: /got no answer from|the broker does not answer|CONNECTION_|METADATA_UNAVAILABLE/,
}

/** The brokers' roles in a round. */
interface Cast {
  readonly topic: string
  readonly topicId: TopicId
  readonly roles: Roles
}

export interface Apart {
  readonly faults: readonly Fault[]
  readonly rounds: number
  readonly seed: number
  /** Full load while links are being cut or restored; light load while waiting for timeouts. */
  readonly brief: boolean
  readonly logChars: number
  /** Parent directory for broker data. */
  readonly parent: string
  readonly print: (line: string) => void
}

/** Resolves with the code to end with. */
export async function tortureApart(options: Apart): Promise<number> {
  const { faults, rounds, parent, print } = options
  const violations: string[] = []
  const hosts = await Hosts.make(BROKERS)
  const places = hosts.all
  const deployment = new Deployment({ topics: ['apart-*'] })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: BROKERS,
    flags: FLAGS,
    places,
    parent,
  })
  const run = new Run(options, hosts, cluster, violations)
  try {
    run.begin()
    for (let n = 1; n <= rounds; n++) {
      for (const fault of faults) if (violations.length === 0) await run.round(n, fault)
    }
  } catch (error) {
    violations.push(`it could not go on: ${String(error)}`)
  } finally {
    await run.end()
    if (violations.length > 0) for (const log of cluster.logs(options.logChars)) print(log)
    const kept = await cluster.close({ keep: violations.length > 0 })
    if (kept !== undefined) print(`the data directories were kept: ${kept}`)
    hosts.close()
  }
  print(`${rounds} rounds of ${faults.join(', ')}: ${violations.length} violations`)
  for (const violation of violations.slice(0, 20)) print(`  ${violation}`)
  return violations.length > 0 ? 1 : 0
}

class Run {
  private readonly options: Apart
  private readonly hosts: Hosts
  private readonly cluster: LocalCluster
  private readonly violations: string[]
  private readonly random: Prng
  private readonly client: EastGuard
  private readonly service: EastGuard
  private readonly waits: Waits
  /** The current round's workloads. */
  private loads: readonly TopicLoad[] = []
  private readonly islanders = new Map<Host, IsolatedClient>()
  /** Results received by isolated clients, by topic. */
  private readonly told = new Map<string, Told[]>()
  private made = 0
  private values = 0
  private readonly quiet = new QuietPeriods()
  private calmFromMs = 0

  constructor(options: Apart, hosts: Hosts, cluster: LocalCluster, violations: string[]) {
    this.options = options
    this.hosts = hosts
    this.cluster = cluster
    this.violations = violations
    this.random = prng(options.seed)
    this.client = new EastGuard({ ...ADMIN, seeds: cluster.seeds })
    this.service = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
    this.waits = new Waits(() => cluster.brokers.map((broker) => broker.process?.child.pid))
  }

  begin(): void {
    const { hosts, cluster, islanders } = this
    for (const host of hosts.all)
      islanders.set(host, new IsolatedClient(host, cluster.seeds, loginAs('service').env))
  }

  async end(): Promise<void> {
    await this.hosts.mendAll()
    this.waits.stop()
    for (const islander of this.islanders.values()) islander.close()
    for (const load of this.loads) load.stop().catch(() => {})
    await Promise.all([this.client.close(), this.service.close()])
  }

  async round(n: number, fault: Fault): Promise<void> {
    const { hosts, random, violations } = this
    await this.whole()
    const loads = await this.begins()
    const cast = await this.cast()
    const { topic, roles } = cast
    for (const host of hosts.all) await this.writes(host, topic, 'before it was cut off')
    // So that its hasty producer has an id.
    for (const host of hosts.all) await this.write(host, topic, 'impatient')
    await this.rush()
    const sinceMs = performance.now()
    const { minority, gapMs } = await cut(fault, hosts, roles)
    this.calmFromMs = performance.now() + RUSH_MS
    const alone = minority === undefined ? '' : this.isTold(minority, cast)
    const [, islander] = await Promise.all([last(fault, hosts, random), alone])
    const gap = gapMs === undefined ? '' : this.judgeGap(fault, sinceMs, gapMs)
    await this.rush()
    await hosts.mendAll()
    const mendedMs = performance.now()
    this.calmFromMs = mendedMs + RUSH_MS
    for (const host of hosts.all) await this.writes(host, topic, 'when the links were mended')
    this.quiet.onMended(hosts.takeFailedLinks(), fault === 'flapping', performance.now())
    await this.whole()
    const healed = secondsSince(mendedMs)
    await Promise.all(loads.map((load) => load.stop()))
    await this.verify()
    await this.ends()
    violations.push(...loads.flatMap(({ oracle }) => oracle.violations.splice(0)))
    const acknowledged = loads.reduce((sum, { oracle }) => sum + oracle.acknowledgements, 0)
    this.options.print(
      `round ${n}, ${fault}: ${acknowledged} acknowledged${gap}${islander}, whole again after ${healed} s`,
    )
  }

  /** Resolves when no writer pauses any more. */
  private async rush(): Promise<void> {
    this.calmFromMs = Number.POSITIVE_INFINITY
    await pause(2 * THINK_MS)
  }

  /** This round's topics and their producers. */
  private async begins(): Promise<readonly TopicLoad[]> {
    const { client, options } = this
    const loads: TopicLoad[] = []
    const isCalm = (): boolean => options.brief && performance.now() > this.calmFromMs
    for (let i = 0; i < TOPICS; i++) {
      const topic = `apart-${++this.made}`
      await client.admin().createTopic(topic, { policy: { partitions: PARTITIONS } })
      loads.push(new TopicLoad(topic, options.seed * 1000 + this.made, this.service, isCalm))
    }
    this.loads = loads
    this.told.clear()
    return loads
  }

  /** Were they left, a broker that leads few of them since it was cut off would lead all of the next round: the coordinator, as like as not. */
  private async ends(): Promise<void> {
    const admin = this.client.admin()
    for (const { topic } of this.loads) await admin.deleteTopic(topic)
  }

  /** A topic whose leader is not its coordinator. */
  private async cast(): Promise<Cast> {
    const admin = this.client.admin()
    const names = this.loads.map(({ topic }) => topic)
    let info: ClusterInfo | undefined
    // The shard is briefly leaderless during the transfer.
    await within(LED_MS, 'a coordinator', async () => {
      info = await admin.describeCluster()
      return info.brokers.some(({ leads }) => leads > 0)
    })
    const topics = await admin.describeTopics(names)
    const host = (is: (broker: BrokerInfo) => boolean): Host =>
      this.hostOf(info?.brokers.find(is)?.displayName)
    const coordinator = host(({ leads }) => leads > 0)
    for (const { name, topicId, ranges } of topics) {
      const node = ranges[0]?.segments.at(-1)?.replicas[0]
      const leader = host(({ nodeId }) => nodeId === node)
      if (leader !== coordinator) return { topic: name, topicId, roles: { leader, coordinator } }
    }
    throw new Error('all topics are led by their coordinator')
  }

  private hostOf(name: string | undefined): Host {
    const at = this.cluster.brokers.findIndex((broker) => broker.name === name)
    const host = this.hosts.all[at]
    if (host === undefined) throw new Error(`no host has a broker ${name}`)
    return host
  }

  /** Writes of its client: as it is cut off, and when its lease is over. */
  private async isTold(host: Host, cast: Cast): Promise<string> {
    const after = async (ms: number): Promise<string> => {
      await pause(ms)
      const [tookMs] = await Promise.all([
        this.brokerRefuses(host, cast),
        this.sdkFails(host, cast),
      ])
      return `${tookMs} ms`
    }
    const both = await Promise.all([0, LAPSED_MS].map(after))
    return `, the broker that is cut off refused after ${both.join(' and ')}`
  }

  /** Resolves with how long that took. */
  private async brokerRefuses(host: Host, { topic, topicId }: Cast): Promise<number> {
    const { port } = this.cluster.brokers[this.hosts.all.indexOf(host)] as LocalBroker
    const beganMs = performance.now()
    const told = await this.write(host, topic, { host: host.host, port, topicId })
    this.judgeRefusal(host, told, BROKERS_REASON)
    const starvedMs = Math.round(this.waits.between(beganMs, performance.now()))
    if (told.code !== 'NOT_LEADER' || told.ms > TOLD_MS + starvedMs) {
      const after = `${told.ms} ms (${starvedMs} for a processor)`
      this.violations.push(
        `${host.host} is cut off, and its broker said ${told.code} after ${after}`,
      )
    }
    return told.ms
  }

  /** The SDK retries until its deadline, so only the error is checked, not its timing. */
  private async sdkFails(host: Host, { topic, roles }: Cast): Promise<void> {
    const reason = SDKS_REASON[host === roles.leader ? 'leader' : 'follower']
    this.judgeRefusal(host, await this.write(host, topic, 'impatient'), reason)
  }

  private judgeRefusal({ host }: Host, told: Told, reason: RegExp): void {
    const { value, offset, code, message = '' } = told
    if (offset !== undefined) {
      this.violations.push(`${host} is cut off, and was told that ${value} is written`)
    } else if (!reason.test(message)) {
      this.violations.push(`${host} is cut off, and was told no more than ${code}: ${message}`)
    }
  }

  private async writes(host: Host, topic: string, when: string): Promise<void> {
    const { code, message, ms } = await this.write(host, topic, 'patient')
    if (code === undefined) return
    this.violations.push(`${host.host} cannot write ${when}: ${code} after ${ms} ms: ${message}`)
  }

  private async write(host: Host, topic: string, way: Way): Promise<Told> {
    const islander = this.islanders.get(host)
    if (islander === undefined) throw new Error(`nobody is on ${host.host}`)
    const value = `${host.host} ${++this.values}`
    const told = await islander.write({ topic, value, way })
    this.told.set(topic, [...(this.told.get(topic) ?? []), told])
    return told
  }

  private judgeGap(fault: Fault, sinceMs: number, gapMs: number): string {
    const gaps = this.loads.map((load) => load.longestGap(sinceMs, performance.now()))
    const longest = gaps.reduce((a, b) => (b.toMs - b.fromMs > a.toMs - a.fromMs ? b : a))
    const ms = Math.round(longest.toMs - longest.fromMs)
    const starvedMs = Math.round(this.waits.between(longest.fromMs, longest.toMs))
    const told = `${ms} ms (${starvedMs} for a processor)`
    if (ms > gapMs + starvedMs) {
      this.violations.push(`${fault}: who reaches a majority was not answered for ${told}`)
    }
    return `, longest gap ${told}`
  }

  /**
   * Settled, as each broker sees it, and with all replicas. The limit counts from the end of a quiet
   * period, which can begin seconds after the links return, and pass from one broker to another.
   */
  private async whole(): Promise<void> {
    for (let deadlineMs = performance.now() + WHOLE_MS; ; await pause(POLL_MS)) {
      const problems = await this.problems()
      if (performance.now() < this.quiet.untilMs && (await this.isAnyDegraded()))
        deadlineMs = performance.now() + WHOLE_MS
      else if (problems === '') return await this.cluster.whole(WHOLE_MS)
      if (performance.now() > deadlineMs)
        throw new Error(`not within ${WHOLE_MS} ms: a settled cluster: ${problems}`)
    }
  }

  /** What keeps the cluster from being settled, as each broker sees it. */
  private async problems(): Promise<string> {
    const seen = this.cluster.brokers.map(({ name, address }) =>
      this.cluster.until(`an answer from ${name}`, WHOLE_MS, () => true, [address]),
    )
    return [...new Set((await Promise.all(seen)).flatMap((info) => unsettled(info)))].join('; ')
  }

  private async isAnyDegraded(): Promise<boolean> {
    const pages = this.cluster.brokers.map(({ place, httpPort }) =>
      metricsOf(place.host, httpPort, CA),
    )
    return (await Promise.all(pages)).some((page) => /^eastguard_degraded(\{.*\})? 1$/m.test(page))
  }

  /** What was acknowledged, from each replica in turn. */
  private async verify(): Promise<void> {
    const { cluster, loads } = this
    for (const { name } of cluster.brokers) {
      await using client = new EastGuard({ ...SERVICE, seeds: cluster.seeds, hostLabel: name })
      for (const load of loads) await load.verify(client)
      for (const [topic, told] of this.told) await this.verifyIslanders(client, topic, told, name)
    }
  }

  private async verifyIslanders(
    client: EastGuard,
    topic: string,
    told: readonly Told[],
    at: string,
  ): Promise<void> {
    const found = new Map<string, number>()
    for await (const { offset, value } of client.consumer({
      topic,
      partitions: [1],
      stopAtEnd: true,
    })) {
      const text = Buffer.from(value ?? []).toString()
      if (found.has(text)) this.violations.push(`${topic} at ${at}: '${text}' is there twice`)
      found.set(text, offset)
    }
    for (const { value, offset } of told) {
      if (offset === undefined || found.get(value) === offset) continue
      const instead = found.has(value) ? `at ${found.get(value)}` : 'nowhere'
      this.violations.push(`${topic} at ${at}: '${value}' is ${instead}, not at ${offset}`)
    }
  }
}
