// Runs the three brokers whose data directories are in one folder, with any release. Their clocks
// continue from the last run, so that nothing in a fixture expires.

import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { EastGuard } from '../../src/index.ts'
import { type BrokerProcess, freePort, spawnBroker } from '../support/broker-process.ts'
import { clockShift, FLAGS, load, type Sdk } from './checkout.ts'
import { tempDir } from './fixtures.ts'

interface Ports {
  readonly cluster: number
  readonly kafka: number
}

export function newClusterDir(): string {
  const dir = tempDir()
  writeFileSync(join(dir, 'clock'), String(Date.now()))
  return dir
}

export class ThreeProcesses {
  private readonly dir: string
  private readonly ports: readonly Ports[]
  private readonly shiftMs: number
  private readonly running: BrokerProcess[] = []

  static async in(dir: string): Promise<ThreeProcesses> {
    const ports: Ports[] = []
    while (ports.length < 3) ports.push({ cluster: await freePort(), kafka: await freePort() })
    return new ThreeProcesses(dir, ports)
  }

  private constructor(dir: string, ports: readonly Ports[]) {
    this.dir = dir
    this.ports = ports
    this.shiftMs = Number(readFileSync(join(dir, 'clock'), 'utf8')) - Date.now()
  }

  /** The port that the first broker is offered for a Kafka listener. */
  get kafkaPort(): number {
    return this.ports[0]?.kafka ?? 0
  }

  /** Starts the brokers with these numbers, from 1, and does not wait until they are ready. */
  async start(
    root: string,
    numbers: readonly number[],
    moreFlags: (ports: Ports) => readonly string[] = () => [],
  ): Promise<BrokerProcess[]> {
    const program = { path: resolve(root, 'build/bin/eastguard.js'), words: [] }
    const nodeFlags = [clockShift(this.shiftMs)]
    const seeds = this.ports.map(({ cluster }) => `127.0.0.1:${cluster}`)
    for (const number of numbers) {
      const ports = this.ports[number - 1] as Ports
      const name = `broker-${number}`
      const flags = [
        ...FLAGS,
        `--display-name=${name}`,
        `--host-label=${name}`,
        `--cluster-port=${ports.cluster}`,
        `--join-seed-nodes=${seeds.join()}`,
        ...moreFlags(ports),
      ]
      const dataDir = join(this.dir, name)
      this.running.push(await spawnBroker({ dataDir, program, flags, nodeFlags }))
    }
    return this.running.slice(-numbers.length)
  }

  /** A client with the SDK of `root`, once all running brokers are ready. */
  async connect(root: string): Promise<EastGuard> {
    const sdk = await load<Sdk>(root, 'build/src/index.js')
    await Promise.all(this.running.map((broker) => broker.ready(60_000)))
    return new sdk.EastGuard({ seeds: this.running.map(({ port }) => `127.0.0.1:${port}`) })
  }

  async kill(): Promise<void> {
    const brokers = this.running.splice(0)
    for (const { child } of brokers) child.kill('SIGKILL')
    await Promise.all(brokers.map(({ exited }) => exited))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
    writeFileSync(join(this.dir, 'clock'), String(Date.now() + this.shiftMs))
  }
}
