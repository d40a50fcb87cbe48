// A cluster of local `eastguard server` processes that keep their ports across restarts. All share
// one seed list, except that the first broker founds the cluster by first starting without seeds.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { unsettled } from '../../src/cli/commands/settled.ts'
import type { ClusterInfo } from '../../src/client/api.ts'
import { EastGuard } from '../../src/index.ts'
import { defaultVoters } from '../../src/model/cluster/quorums.ts'
import {
  type BrokerProcess,
  freePort,
  HERE,
  type Place,
  spawnBroker,
  statusOf,
} from './broker-process.ts'
import type { Deployment } from './deployment.ts'
import type { FaultCommand } from './fault-commands.ts'
import { type FaultyBroker, spawnFaultyBroker } from './faulty-broker.ts'
import { within } from './time.ts'

const FORMED_MS = 60_000
/** A broker that was told to stop and has not by then is killed. */
const END_MS = 30_000

/** For tests that write little and start brokers often: each start reads whole files of the log, however empty. */
export const SMALL_WAL = '--wal-file-bytes=4MiB'

interface Given {
  /** Further flags of `eastguard server`. */
  readonly flags: readonly string[]
  readonly nodeFlags?: readonly string[]
  /** Where the first runs, the second, ...; default: here. */
  readonly places?: readonly Place[]
  /** The `rack_label` of each broker, by name. */
  readonly zones?: Readonly<Record<string, string>>
  /** Default: plain connections, without logins, zones or backups. */
  readonly deployment?: Deployment
  /** Their disks take faults. */
  readonly faulty?: boolean
  /** Each broker has a Kafka listener. */
  readonly kafka?: boolean
  /** The `eastguard` script that the brokers start with. Default: this build's. */
  readonly program?: string
}

export interface LocalClusterOptions extends Given {
  readonly brokers: number
  /** Its data lies below this. */
  readonly parent?: string
}

export class LocalBroker {
  readonly name: string
  readonly port: number
  readonly clusterPort: number
  readonly dataDir: string
  readonly place: Place
  readonly httpPort: number
  readonly kafkaPort: number
  /** The `eastguard` script for the next start. */
  program: string | undefined
  process: BrokerProcess | undefined
  private faulty: FaultyBroker | undefined
  private readonly given: Given
  private readonly index: number
  private paused = false

  static async make(index: number, dir: string, given: Given, place: Place): Promise<LocalBroker> {
    const ports = [
      await freePort(),
      await freePort(),
      await freePort(),
      given.kafka === true ? await freePort() : 0,
    ] as const
    return new LocalBroker(index, dir, ports, given, place)
  }

  private constructor(
    index: number,
    dir: string,
    [port, clusterPort, httpPort, kafkaPort]: readonly [number, number, number, number],
    given: Given,
    place: Place,
  ) {
    this.place = place
    this.index = index
    this.name = `broker-${index + 1}`
    this.dataDir = join(dir, this.name)
    this.port = port
    this.clusterPort = clusterPort
    this.httpPort = httpPort
    this.kafkaPort = kafkaPort
    this.program = given.program
    this.given = given
  }

  get address(): string {
    return `${this.place.host}:${this.port}`
  }

  get zone(): string {
    return (
      this.given.zones?.[this.name] ?? this.given.deployment?.configOf(this.index).rack_label ?? ''
    )
  }

  get clusterAddress(): string {
    return `${this.place.host}:${this.clusterPort}`
  }

  /** It answers, or will. */
  get running(): boolean {
    return this.process !== undefined && !this.paused
  }

  /** Resolves before it is ready. */
  async start(seeds: readonly LocalBroker[]): Promise<void> {
    const { name, port, clusterPort, httpPort, dataDir, given, place } = this
    const { flags, nodeFlags = [] } = given
    const own = [
      `--cluster-port=${clusterPort}`,
      `--join-seed-nodes=${seeds.map(({ clusterAddress }) => clusterAddress).join(',')}`,
      `--host-label=${name}`,
      `--display-name=${name}`,
      ...(this.zone === '' ? [] : [`--rack-label=${this.zone}`]),
      ...(given.kafka === true ? [`--kafka-port=${this.kafkaPort}`] : []),
    ]
    const options = {
      dataDir,
      place,
      flags: [...own, ...flags],
      nodeFlags,
      ...given.deployment?.processOptions(this.index),
    }
    const ports = { port, httpPort }
    if (given.faulty === true) {
      this.faulty = await spawnFaultyBroker(options, ports)
      this.process = this.faulty
    } else {
      this.process = await spawnBroker(
        {
          ...options,
          ...(this.program !== undefined && { program: { path: this.program, words: [] } }),
        },
        ports,
      )
    }
  }

  /** Of a cluster whose disks take faults; resolves when it holds. */
  async fault(command: FaultCommand): Promise<void> {
    if (this.faulty === undefined) throw new Error(`the disk of ${this.name} takes no faults`)
    await this.faulty.fault(command)
  }

  async ready(withinMs: number = 60_000): Promise<void> {
    if (this.process === undefined) throw new Error(`${this.name} does not run`)
    await this.process.ready(withinMs)
  }

  /** Resolves when it has begun to start, and hears signals. */
  async begun(): Promise<void> {
    const { process } = this
    if (process === undefined) throw new Error(`${this.name} does not run`)
    await within(60_000, `${this.name} begins to start`, async () => {
      if (
        (await statusOf(this.place.host, this.httpPort, '/healthz', this.given.deployment?.ca)) !==
        undefined
      )
        return true
      if (process.child.exitCode !== null) throw new Error(`${this.name} ended:\n${process.log()}`)
      return false
    })
  }

  /** SIGSTOP, until `resume`. */
  pause(): void {
    this.paused = true
    this.process?.child.kill('SIGSTOP')
  }

  resume(): void {
    this.process?.child.kill('SIGCONT')
    this.paused = false
  }

  /** With the exit code, or the signal's name. Fails when it has ended before, by itself. */
  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | string> {
    const { process } = this
    if (process === undefined) return 'it did not run'
    const { exitCode } = process.child
    if (exitCode !== null) {
      throw new Error(`${this.name} ended by itself with ${exitCode}:\n${process.log()}`)
    }
    return this.close(signal)
  }

  /** With the exit code, of its own accord. */
  async ended(withinMs: number = 60_000): Promise<number | string> {
    const { process } = this
    if (process === undefined) return 'it did not run'
    await within(withinMs, `${this.name} ends`, () => process.child.exitCode !== null)
    return process.exited
  }

  /** Whatever state it is in. */
  async close(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | string> {
    const { process } = this
    if (process === undefined) return 'it did not run'
    process.child.kill(signal)
    if (this.paused) this.resume()
    const late = setTimeout(() => process.child.kill('SIGKILL'), END_MS)
    const how = await process.exited
    clearTimeout(late)
    this.process = undefined
    return how
  }
}

export class LocalCluster {
  /** Names are not used again, nor the data directories that have them. */
  private made = 0
  readonly brokers: LocalBroker[] = []
  private readonly dir: string
  private readonly given: Given

  static async make(given: Given, parent: string = tmpdir()): Promise<LocalCluster> {
    return new LocalCluster(await mkdtemp(join(parent, 'eastguard-local-')), given)
  }

  /** Resolves when all brokers keep all metadata; leaves nothing behind when it rejects. */
  static async form({ brokers, parent, ...given }: LocalClusterOptions): Promise<LocalCluster> {
    const cluster = await LocalCluster.make(given, parent)
    try {
      await cluster.add()
      while (cluster.brokers.length < brokers) await cluster.join()
      await Promise.all(cluster.brokers.map((broker) => broker.ready()))
      await cluster.whole(FORMED_MS)
      await given.deployment?.addService(cluster.seeds)
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  private constructor(dir: string, given: Given) {
    this.dir = dir
    this.given = given
  }

  get seeds(): readonly string[] {
    return this.brokers.map(({ address }) => address)
  }

  /** A client with the administrator's rights. */
  connect(seeds: readonly string[] = this.seeds): EastGuard {
    return new EastGuard({ ...this.given.deployment?.admin, seeds })
  }

  /** The last `chars` of what each has written to its log. */
  logs(chars: number): readonly string[] {
    return this.brokers.map(
      ({ name, process }) => `${name} has said:\n${process?.log().slice(-chars) ?? ''}`,
    )
  }

  /** One broker more, which founds the cluster or joins it; resolves when it is ready. */
  async add(): Promise<LocalBroker> {
    const broker = await this.join()
    await broker.ready()
    return broker
  }

  private async join(): Promise<LocalBroker> {
    const { brokers, given } = this
    const place = given.places?.[this.made] ?? HERE
    const broker = await LocalBroker.make(this.made++, this.dir, given, place)
    brokers.push(broker)
    await broker.start(brokers.slice(0, -1))
    return broker
  }

  /** Again, on what it left. */
  async start(broker: LocalBroker): Promise<void> {
    await broker.start(this.brokers)
  }

  /** As soon as `holds` of what one of the brokers says; a settled cluster unless told otherwise. */
  async until(
    what: string,
    withinMs: number,
    holds: (info: ClusterInfo) => boolean = (info) => unsettled(info).length === 0,
    at: readonly string[] = this.seeds,
  ): Promise<ClusterInfo> {
    await using client = this.connect(at)
    let problems = ''
    return await within(
      withinMs,
      () => `${what}: ${problems}`,
      async () => {
        const info = await client.admin().describeCluster({ timeoutMs: withinMs })
        problems = unsettled(info).join('; ')
        return holds(info) && info
      },
    )
  }

  /** Each broker says that all live, and that each shard has a leader and as many voters as it should. */
  async whole(withinMs: number): Promise<void> {
    const voters = Math.min(
      defaultVoters(this.brokers.map(({ zone }) => zone)),
      this.brokers.length,
    )
    const holds = ({ brokers, shards, shardsLed }: ClusterInfo): boolean =>
      brokers.length === this.brokers.length &&
      brokers.every(({ state }) => state === 'alive') &&
      brokers.reduce((sum, one) => sum + one.shards, 0) === shards * voters &&
      shardsLed === shards
    const at = this.brokers.map(({ name, address }) =>
      this.until(`the whole cluster at ${name}`, withinMs, holds, [address]),
    )
    await Promise.all(at)
  }

  /** `keep`: what they wrote stays, and where it is is told. */
  async close(options: { readonly keep?: boolean } = {}): Promise<string | undefined> {
    await Promise.all(this.brokers.map((broker) => broker.close('SIGKILL')))
    if (options.keep === true) return this.dir
    await rm(this.dir, { recursive: true, force: true })
    return undefined
  }
}
