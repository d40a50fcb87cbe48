// Brokers with named listeners.

import assert from 'node:assert/strict'
import { formatAddress } from '../../../src/base/address.ts'
import { sleep } from '../../../src/base/timing.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Address } from '../../../src/ports/streams.ts'
import type { BrokerSetup, Cluster, Settings } from '../../../src/sim/cluster.ts'
import { brokerHost, DATA_PORT } from '../../../src/sim/settings.ts'
import { describeCluster } from '../../../src/wire/native/cluster.ts'
import { readResponse, requestFrame } from '../../../src/wire/native/header.ts'
import { hello } from '../../../src/wire/native/hello.ts'
import type { Message } from '../../../src/wire/native/message.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { kafkaListener } from '../../support/setups.ts'
import type { TestSetup } from '../../support/simulate.ts'

export const NATIVE_PORT = 3921
export const NAMED_KAFKA_PORT = 9094
const KAFKA = { advertisePort: 0, requestBytesMax: 2 ** 22, autoCreateTopics: false }
export const ALL: readonly number[] = [0, 1, 2]
export const at = (broker: number, port: number): Address => ({ host: brokerHost(broker), port })
export const outside = (broker: number): string => `outside-${broker}`
export const shown = (addresses: readonly Address[]): string[] =>
  addresses.map(formatAddress).sort()

/** A native and a Kafka listener, both named `out`. */
export function named(broker: number, advertiseHost: string = outside(broker)): Settings {
  const common = { ...KAFKA, name: 'out', host: brokerHost(broker), advertiseHost }
  return {
    listeners: [
      { ...common, protocol: 'native', port: NATIVE_PORT },
      { ...common, protocol: 'kafka', port: NAMED_KAFKA_PORT, advertisePort: 443 },
    ],
  }
}

export function withNamed(settingsOf: (broker: number) => Settings): TestSetup {
  return {
    diskLatencyMs: 2,
    warmUpMs: 8000,
    settings: (broker) => ({
      metadataShards: 2,
      kafka: kafkaListener(broker),
      ...settingsOf(broker),
    }),
  }
}

/** The data port opens after the recovery. */
export function slowRecovery(ms: number): Required<BrokerSetup>['ports'] {
  return ({ streams, clock }) => {
    const listen: typeof streams.listen = async (address, onConnection) => {
      if (address.port === DATA_PORT) await sleep(clock, ms)
      return await streams.listen(address, onConnection)
    }
    return { streams: { ...streams, listen } }
  }
}

/** Reaches only the native listener `out`, under its advertised names. */
export function outsideClient(cluster: Cluster, strays: string[]): EastGuardClient {
  const { streams } = cluster.ports
  const connect: typeof streams.connect = (address, options) => {
    const broker = [...cluster.machines.keys()].find((each) => outside(each) === address.host)
    if (broker !== undefined && address.port === NATIVE_PORT)
      return streams.connect(at(broker, NATIVE_PORT), options)
    strays.push(formatAddress(address))
    return Promise.reject(new Error('no route'))
  }
  const seeds = [`${outside(0)}:${NATIVE_PORT}`]
  return cluster.connect({ seeds }, { ...cluster.ports, streams: { ...streams, connect } })
}

/** Sends one native request on a new connection. With `isStream`, returns the first push. */
export async function sendNative(
  cluster: Cluster,
  address: Address,
  frame: Uint8Array,
  isStream = false,
): Promise<Uint8Array> {
  const client = await connectKafka(cluster, address)
  const greeting = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }
  await client.exchange(requestFrame(hello, 1, 1, greeting))
  const first = client.exchange(frame)
  const response = await (isStream ? client.exchange(new Uint8Array(0)) : first)
  client.socket.destroy()
  return response ?? assert.fail('the connection was closed')
}

export async function askNative<Q, R>(
  cluster: Cluster,
  address: Address,
  message: Message<Q, R>,
  request: Q,
): Promise<R> {
  return readResponse(
    message,
    await sendNative(cluster, address, requestFrame(message, 1, 2, request)),
  )
}

export async function nativeAddresses(cluster: Cluster, address: Address): Promise<string[]> {
  const { brokers } = await askNative(cluster, address, describeCluster, {})
  return shown(brokers.map(({ host, clientPort: port }) => ({ host, port })))
}

/** Has one partition on each broker. `partitionOn[i]` is that of broker i. */
export async function spreadTopic(
  cluster: Cluster,
  client: EastGuardClient,
): Promise<{ topicId: TopicId; partitionOn: [number, number, number] }> {
  await client
    .admin()
    .createTopic('t', { policy: { partitions: 3, ranges: 3, replicationFactor: 1 } })
  const { topicId, ranges } = await client.admin().describeTopic('t')
  const partitionOn = cluster.brokers.map(
    ({ nodeId }) =>
      ranges.find(({ segments }) => segments[0]?.replicas[0] === nodeId)?.firstPartition ??
      assert.fail('a broker leads no range'),
  )
  return { topicId, partitionOn: partitionOn as [number, number, number] }
}
