// Brokers with named listeners, in virtual time.

import assert from 'node:assert/strict'
import { formatAddress } from '../../../src/base/address.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Address } from '../../../src/ports/streams.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../src/server/types.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { describeCluster } from '../../../src/wire/native/cluster.ts'
import { readResponse, requestFrame } from '../../../src/wire/native/header.ts'
import { hello } from '../../../src/wire/native/hello.ts'
import type { Message } from '../../../src/wire/native/message.ts'
import { driven } from '../../support/virtual-time.ts'
import { RawClient } from '../listeners/kafka/client.ts'

export const NATIVE_PORT = 3921
export const KAFKA_PORT = 9094
const KAFKA = { advertisePort: 0, requestBytesMax: 2 ** 22, autoCreateTopics: false }
export const ALL: readonly number[] = [0, 1, 2]
export const at = (broker: number, port: number): Address => ({ host: brokerHost(broker), port })
export const outside = (broker: number): string => `outside-${broker}`
export const shown = (addresses: readonly Address[]): string[] =>
  addresses.map(formatAddress).sort()

/** A native and a Kafka listener, both named `out`. */
export function named(
  broker: number,
  advertiseHost: string = outside(broker),
): Partial<ServerSettings> {
  const common = { ...KAFKA, name: 'out', host: brokerHost(broker), advertiseHost }
  return {
    listeners: [
      { ...common, protocol: 'native', port: NATIVE_PORT },
      { ...common, protocol: 'kafka', port: KAFKA_PORT, advertisePort: 443 },
    ],
  }
}

export class Cluster {
  readonly world: World = simWorld(1)
  readonly brokers: RunningBroker[] = []
  readonly warnings: string[] = []
  private readonly disks: SimDisk[] = []
  private readonly ends: (() => void)[] = []
  readonly ports: SimProcess['ports'] = this.world.process('client').ports

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }

  async start(broker: number, settings: Partial<ServerSettings>, recoveryMs = 0): Promise<void> {
    const host = brokerHost(broker)
    this.disks[broker] ??= this.world.disk()
    const process = this.world.process(host, this.disks[broker], ({ level, message }) => {
      if (level === 'warn') this.warnings.push(message)
    })
    this.ends[broker] = () => process.kill()
    const { streams } = process.ports
    // The data port opens after the recovery.
    const listen: typeof streams.listen = async (address, onConnection) => {
      if (recoveryMs > 0 && address.port === brokerSettings(host, SIZES).dataPort)
        await this.sleep(recoveryMs)
      return await streams.listen(address, onConnection)
    }
    this.brokers[broker] = await startServer({
      ports: { ...process.ports, disk: process.disk, streams: { ...streams, listen } },
      settings: {
        ...brokerSettings(host, SIZES),
        metadataShards: 2,
        membership: membershipOf([0], 60_000),
        kafka: { ...KAFKA, port: 9092, advertiseHost: host },
        ...settings,
      },
      version: '0.0.0',
      hooks: { onFatal: (error) => assert.fail(error) },
    })
  }

  async stop(broker: number): Promise<void> {
    await this.brokers[broker]?.stop()
    this.ends[broker]?.()
  }

  kill(broker: number): void {
    this.ends[broker]?.()
  }

  /** Reaches only the native listener `out`, under its advertised names. */
  outsideClient(strays: string[]): EastGuardClient {
    const { streams } = this.ports
    const connect: typeof streams.connect = (address, options) => {
      const broker = [...this.brokers.keys()].find((each) => outside(each) === address.host)
      if (broker !== undefined && address.port === NATIVE_PORT)
        return streams.connect(at(broker, NATIVE_PORT), options)
      strays.push(formatAddress(address))
      return Promise.reject(new Error('no route'))
    }
    const seeds = [`${outside(0)}:${NATIVE_PORT}`]
    return new EastGuardClient({ seeds }, { ...this.ports, streams: { ...streams, connect } })
  }

  async connect(address: Address): Promise<RawClient> {
    return new RawClient(await this.ports.streams.connect(address, { timeoutMs: 1000 }))
  }

  /** Sends one native request on a new connection. With `isStream`, returns the first push. */
  async send(address: Address, frame: Uint8Array, isStream = false): Promise<Uint8Array> {
    const client = await this.connect(address)
    const greeting = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }
    await client.exchange(requestFrame(hello, 1, 1, greeting))
    const first = client.exchange(frame)
    const response = await (isStream ? client.exchange(new Uint8Array(0)) : first)
    client.socket.destroy()
    return response ?? assert.fail('the connection was closed')
  }

  async ask<Q, R>(address: Address, message: Message<Q, R>, request: Q): Promise<R> {
    return readResponse(message, await this.send(address, requestFrame(message, 1, 2, request)))
  }

  async nativeAddresses(address: Address): Promise<string[]> {
    const { brokers } = await this.ask(address, describeCluster, {})
    return shown(brokers.map(({ host, clientPort: port }) => ({ host, port })))
  }

  /** Has one partition on each broker. `partitionOn[i]` is that of broker i. */
  async spreadTopic(
    client: EastGuardClient,
  ): Promise<{ topicId: TopicId; partitionOn: [number, number, number] }> {
    await client
      .admin()
      .createTopic('t', { policy: { partitions: 3, ranges: 3, replicationFactor: 1 } })
    const { topicId, ranges } = await client.admin().describeTopic('t')
    const partitionOn = this.brokers.map(
      ({ nodeId }) =>
        ranges.find(({ segments }) => segments[0]?.replicas[0] === nodeId)?.firstPartition ??
        assert.fail('a broker leads no range'),
    )
    return { topicId, partitionOn: partitionOn as [number, number, number] }
  }
}

export function withCluster(
  settingsOf: (broker: number) => Partial<ServerSettings>,
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const cluster = new Cluster()
  const run = async (): Promise<void> => {
    await Promise.all(ALL.map((broker) => cluster.start(broker, settingsOf(broker))))
    await cluster.sleep(8000)
    await body(cluster)
  }
  const late = () => cluster.sleep(300_000).then(() => assert.fail('the virtual deadline passed'))
  return driven(cluster.world.clock, () => Promise.race([run(), late()]))
}
