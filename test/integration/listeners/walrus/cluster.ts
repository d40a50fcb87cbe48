// Three brokers with Walrus listeners, in virtual time.

import assert from 'node:assert/strict'
import { WalrusClient } from '../../../../src/app/walrus-client.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import type { WalrusSettings } from '../../../../src/listeners/walrus/session.ts'
import type { Address } from '../../../../src/ports/streams.ts'
import { startServer } from '../../../../src/server/server.ts'
import type { SimProcess } from '../../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'

/** Not in joining order, which would give the same numbers by default. */
export const NODE_NUMBERS: readonly number[] = [7, 3, 5]
export const ALL: readonly number[] = [0, 1, 2]

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`)
}

export function pipeline(client: WalrusClient, commands: readonly string[]): Promise<string[]> {
  return Promise.all(commands.map((command) => client.request(command)))
}

export class Cluster {
  readonly world: World
  readonly ports: SimProcess['ports']
  readonly sdk: EastGuardClient
  settings: Partial<WalrusSettings> = {}
  private readonly disks: ReturnType<World['disk']>[]
  private readonly processes: SimProcess[] = []

  constructor(seed: number) {
    this.world = simWorld(seed)
    this.disks = ALL.map(() => this.world.disk({ latencyMs: 2 }))
    this.ports = this.world.process('client').ports
    const seeds = ALL.map(brokerHost).map(
      (host) => `${host}:${brokerSettings(host, SIZES).clientPort}`,
    )
    this.sdk = new EastGuardClient({ seeds }, this.ports)
  }

  address(index: number): Address {
    return { host: brokerHost(index), port: 9091 }
  }

  async start(index: number, nodeNumber: number = NODE_NUMBERS[index] ?? 0): Promise<void> {
    const host = brokerHost(index)
    const started = this.world.process(host, this.disks[index])
    this.processes[index] = started
    await startServer({
      ports: { ...started.ports, disk: started.disk },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        defaultReplicationFactor: 3,
        nodeNumber,
        walrus: {
          ...this.address(index),
          user: '',
          initialTopic: '',
          maxSegmentEntries: 1_000_000,
          ...this.settings,
        },
      },
      version: '0.0.0',
      hooks: { onFatal: assert.fail },
    })
  }

  async startAll(): Promise<void> {
    await Promise.all(ALL.map((index) => this.start(index)))
    await this.pause(6000)
  }

  kill(index: number): void {
    this.processes[index]?.kill()
  }

  async metrics(index: number): Promise<string> {
    return (await this.processes[index]?.ports.metrics.render()) ?? ''
  }

  connect(index: number): Promise<WalrusClient> {
    return WalrusClient.connect(this.ports.streams, this.address(index))
  }

  async send(index: number, command: string): Promise<string> {
    const client = await this.connect(index)
    return await client.request(command).finally(() => client.close())
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }
}

export function simulated(
  run: (cluster: Cluster) => Promise<void>,
  seed: number = 1,
): Promise<void> {
  const cluster = new Cluster(seed)
  cluster.world.clock.after(300_000, () => assert.fail('the test ran out of virtual time'))
  return driven(cluster.world.clock, () => run(cluster))
}
