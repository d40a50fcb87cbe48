// Keeps one half-failure while clients write, and judges it by what they saw. Runs inside a sandbox.
//
//   fault     ├──────────── --seconds ────────────┼── a broker that `can-stop` allows is killed ──┤
//   writers ──┴ each topic pauses at most once ───┴── and at most once more ──────────────────────┴─ read back
//   others            new clients start ┘           └ `health` and `can-stop` are asked

import type { BrokerInfo } from '../../../../src/client/api.ts'
import { EastGuard } from '../../../../src/index.ts'
import { statusOf } from '../../../support/broker-process.ts'
import { ADMIN, CA, Deployment, SERVICE } from '../../../support/deployment.ts'
import { LocalCluster, SMALL_WAL } from '../../../support/local-cluster.ts'
import { pause, within } from '../../../support/time.ts'
import { Waits } from '../metadata/cpu-starvation.ts'
import { Hosts } from '../netns/hosts.ts'
import { TopicLoad } from '../netns/load.ts'
import { endFaults, FAULTS, type Fault, type FaultName, type Member } from './faults.ts'
import {
  type KafkaFlow,
  KafkajsFlow,
  KcatFlow,
  NEW_KAFKA_CLIENTS,
  type NewClient,
} from './kafka-clients.ts'
import { askEach, namesAll, rotated } from './operator.ts'
import { judgePauses, type Progress, seconds } from './pauses.ts'

const WRITERS = 4
const FLOWS_PER_KAFKA_CLIENT = 6
const NEW_CLIENTS_EACH = 6
const WARM_UP_MS = 3000
const SET_UP_MS = 60_000
/** A new client starts when every pause is over, and has this long for its first result. */
const NEW_CLIENT_MS = 20_000
/** A batch without a sequence waits 15 s at a broker that is cut off, and a group must rejoin. */
const KAFKA_PAUSE_MS_MAX = 25_000
/** Between two kinds of new clients, so that their starts do not overload the machine. */
const STAGGER_MS = 2000
const AFTER_STOP_MS = 15_000
const AFTER_STOP_PAUSE_MS_MAX = 10_000

const NEEDS = {
  topics: ['topic-*', 'new-*', 'kafkajs-*', 'kcat-*'],
  managedTopics: ['client-*'],
  groups: ['first', 'client-*', 'kafkajs-*', 'kcat-*'],
  transactionalIds: ['client-*'],
}

export interface Options {
  readonly fault: FaultName
  readonly seconds: number
  readonly topics?: number
  readonly logChars: number
}

/** Resolves with the exit code. Clients that are still retrying end with the process. */
export async function runHalfFailure(options: Options, parent: string): Promise<number> {
  const fault = FAULTS[options.fault]
  const hosts = await Hosts.make(fault.zones.length)
  const deployment = new Deployment(NEEDS)
  const cluster = await LocalCluster.form({
    deployment,
    brokers: fault.zones.length,
    flags: [SMALL_WAL, '--log-level=info'],
    places: hosts.all,
    zones: Object.fromEntries(fault.zones.map((zone, i) => [`broker-${i + 1}`, zone])),
    faulty: true,
    kafka: true,
    parent,
  })
  const members = hosts.all.flatMap((host) =>
    cluster.brokers.filter(({ place }) => place === host).map((broker) => ({ broker, host })),
  )
  const run = new Run(options, cluster, members)
  const { violations } = run
  await run.all().catch((error: unknown) => violations.push(`it could not go on: ${String(error)}`))
  const found = [...violations]
  if (found.length > 0 && options.logChars > 0)
    console.log(cluster.logs(options.logChars).join('\n'))
  await cluster.close()
  hosts.close()
  console.log([`${options.fault}: ${found.length} violations`, ...found].join('\n  '))
  return found.length > 0 ? 1 : 0
}

const readInNewGroup: NewClient = async (seeds, topic, group) => {
  await using client = new EastGuard({ ...SERVICE, seeds })
  const consumer = client.consumer({ group, topic })
  for await (const _record of consumer) {
    await consumer.commit()
    break
  }
}

class Run {
  readonly violations: string[] = []
  private readonly options: Options
  private readonly fault: Fault
  private readonly cluster: LocalCluster
  private readonly members: readonly Member[]
  private readonly client: EastGuard
  private readonly waits: Waits
  private readonly loads: TopicLoad[] = []
  private readonly flows: KafkaFlow[] = []
  /** In the order of `members`. */
  private infos: readonly BrokerInfo[] = []
  private ids = 0

  constructor(options: Options, cluster: LocalCluster, members: readonly Member[]) {
    this.options = options
    this.fault = FAULTS[options.fault]
    this.cluster = cluster
    this.members = members
    this.waits = new Waits(() => cluster.brokers.map(({ process }) => process?.child.pid))
    this.client = new EastGuard({ ...ADMIN, seeds: cluster.seeds })
  }

  async all(): Promise<void> {
    const { fault, members, violations, flows } = this
    await this.startWriters()
    if (fault.isolates) await this.startKafkaClients()
    await pause(WARM_UP_MS)
    // This creates the system topics of groups, whose segments are then new and idle.
    await readInNewGroup(this.cluster.seeds, 'topic-0', 'first')
    const fromMs = performance.now()
    await fault.begin(members[0] as Member, members.slice(1))
    const newClients = pause(fault.pauseMsMax).then(() => this.startNewClients())
    await Promise.all([newClients, pause(this.options.seconds * 1000)])
    const period = {
      fromMs,
      toMs: performance.now(),
      pauseMsMax: fault.pauseMsMax,
      waits: this.waits,
    }
    violations.push(...judgePauses('topics', this.progress, period))
    if (fault.isolates) {
      // The producer and the member pause separately.
      const limits = { pauseMsMax: KAFKA_PAUSE_MS_MAX, pausesMax: 2 }
      violations.push(...judgePauses('Kafka clients', flows, { ...period, ...limits }))
      await this.checkLoadBalancerRoute()
    }
    await this.checkHealth()
    await this.checkCanStop()
    await endFaults(members)
    await this.checkRecords()
  }

  private get progress(): readonly Progress[] {
    return this.loads.map(({ topic, acknowledgedMs }) => ({ name: topic, timesMs: acknowledgedMs }))
  }

  private get kafkaSeeds(): readonly string[] {
    return this.members.map(({ broker, host }) => `${host.host}:${broker.kafkaPort}`)
  }

  private async createTopics(prefix: string, count: number): Promise<readonly string[]> {
    const names = Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
    for (const name of names)
      await this.client
        .admin()
        .createTopic(name, { policy: { partitions: 1, replicationFactor: 3 } })
    return names
  }

  private async startWriters(): Promise<void> {
    const { cluster, loads } = this
    const { brokers } = await cluster.until('the cluster has settled', SET_UP_MS)
    this.infos = cluster.brokers.flatMap(({ name }) =>
      brokers.filter((b) => b.displayName === name),
    )
    const writers = Array.from(
      { length: WRITERS },
      (_, i) => new EastGuard({ ...SERVICE, seeds: rotated(cluster.seeds, i) }),
    )
    const topics = await this.createTopics('topic', this.options.topics ?? this.fault.topics)
    for (const [i, topic] of topics.entries())
      loads.push(new TopicLoad(topic, i, writers[i % WRITERS] as EastGuard, () => true, 1))
    await within(SET_UP_MS, 'every topic is written', () =>
      loads.every(({ acknowledgedMs }) => acknowledgedMs.length > 0),
    )
  }

  private async startKafkaClients(): Promise<void> {
    const { flows } = this
    for (const topic of await this.createTopics('kafkajs', FLOWS_PER_KAFKA_CLIENT))
      flows.push(new KafkajsFlow(topic))
    for (const topic of await this.createTopics('kcat', FLOWS_PER_KAFKA_CLIENT))
      flows.push(new KcatFlow(topic))
    for (const topic of await this.createTopics('new', NEW_CLIENTS_EACH))
      await this.client.producer().send({ topic, value: 'first' })
    await Promise.all(flows.map((flow, i) => flow.start(rotated(this.kafkaSeeds, i))))
    await within(SET_UP_MS, 'every Kafka group reads', () =>
      flows.every(({ timesMs }) => timesMs.length > 0),
    )
  }

  private async startNewClients(): Promise<void> {
    const kafka = this.fault.isolates ? Object.entries(NEW_KAFKA_CLIENTS) : []
    await Promise.all([
      this.startNew('groups', readInNewGroup, this.cluster.seeds, 'topic'),
      ...kafka.map(async ([what, task], i) => {
        await pause((i + 1) * STAGGER_MS)
        await this.startNew(what, task, this.kafkaSeeds, 'new')
      }),
    ])
  }

  /** Half of the clients have the first broker as their first seed. */
  private async startNew(
    what: string,
    task: NewClient,
    seeds: readonly string[],
    prefix: string,
  ): Promise<void> {
    const fromMs = performance.now()
    let slowestMs = 0
    const one = async (i: number): Promise<string[]> => {
      const topic = `${prefix}-${i % this.loads.length}`
      const late = pause(NEW_CLIENT_MS).then(() => `no result in ${seconds(NEW_CLIENT_MS)}`)
      const done = task(rotated(seeds, i % 2 === 0 ? 0 : i), topic, `client-${this.ids++}`)
      const failure = await Promise.race([late, done.then(() => undefined, String)])
      if (failure !== undefined) return [`new ${what}, ${topic}: ${failure}`]
      slowestMs = performance.now() - fromMs
      return []
    }
    const failures = await Promise.all(Array.from({ length: NEW_CLIENTS_EACH }, (_, i) => one(i)))
    const failed = failures.flat()
    console.log(
      `new ${what}: ${failed.length} of ${NEW_CLIENTS_EACH} failed; the others took up to ${seconds(slowestMs)}`,
    )
    this.violations.push(...failed)
  }

  private async checkLoadBalancerRoute(): Promise<void> {
    for (const [i, { broker, host }] of this.members.entries()) {
      const expected = {
        '/readyz': 200,
        '/readyz/caught-up': 200,
        '/readyz/connected': i === 0 ? 503 : 200,
      }
      for (const [path, wanted] of Object.entries(expected)) {
        const status = await statusOf(host.host, broker.httpPort, path, CA)
        if (status !== wanted) this.violations.push(`${path} of ${broker.name} answers ${status}`)
      }
    }
  }

  private async checkHealth(): Promise<void> {
    const outputs = await askEach(this.cluster.seeds, 'health')
    const lists = this.fault.named.map((list) => this.infos.filter((_, i) => list.includes(i)))
    if (!outputs.every(({ text }) => namesAll(text, lists)))
      this.violations.push('`health` does not name what has failed')
  }

  /** Kills the last broker that may be stopped, because a yes for the failed one proves least. */
  private async checkCanStop(): Promise<void> {
    const { violations, fault, cluster } = this
    const allowed: number[] = []
    for (const [i, { nodeNumber, displayName }] of this.infos.entries()) {
      const outputs = await askEach(cluster.seeds, 'can-stop', String(nodeNumber))
      if (outputs.some(({ isSuccess, text }) => !isSuccess && !text.includes('do not stop')))
        violations.push(`\`can-stop\` gives no answer for ${displayName}`)
      if (!outputs.some(({ isSuccess }) => isSuccess)) continue
      allowed.push(i)
      if (fault.needed.includes(i)) violations.push(`\`can-stop\` allows ${displayName}`)
    }
    const victim =
      cluster.brokers[allowed.find((i) => fault.needed.includes(i)) ?? allowed.at(-1) ?? -1]
    if (victim === undefined) return
    const fromMs = performance.now()
    await victim.end('SIGKILL')
    await pause(AFTER_STOP_MS)
    const period = {
      fromMs,
      toMs: performance.now(),
      pauseMsMax: AFTER_STOP_PAUSE_MS_MAX,
      waits: this.waits,
    }
    violations.push(...judgePauses(`topics without ${victim.name}`, this.progress, period))
    await cluster.start(victim)
  }

  private async checkRecords(): Promise<void> {
    const { loads, flows, violations } = this
    for (const flow of flows) flow.stopWriting()
    await Promise.all(loads.map((load) => load.stop()))
    for (const load of loads) await load.verify(this.client)
    const acknowledged = loads.reduce((sum, { oracle }) => sum + oracle.acknowledgements, 0)
    console.log(`${acknowledged} acknowledged records were read back`)
    violations.push(...loads.flatMap(({ oracle }) => oracle.violations))
    violations.push(...flows.flatMap((flow) => flow.violations))
    await within(SET_UP_MS, 'the Kafka groups have read every record', () =>
      flows.every(({ missing }) => missing === 0),
    )
  }
}
