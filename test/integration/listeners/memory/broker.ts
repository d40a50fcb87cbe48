// One broker with all four listeners, in virtual time.

import assert from 'node:assert/strict'
import { WalrusClient } from '../../../../src/app/walrus-client.ts'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { AuthOptions } from '../../../../src/broker/auth/options.ts'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { MemoryLimits } from '../../../../src/model/memory-limits.ts'
import type { Connection } from '../../../../src/ports/streams.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { requestFrame } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import {
  ACKS_ALL,
  type ProduceResult,
  produceFrame,
  readProduced,
} from '../../../../src/wire/native/produce.ts'
import { limitsWith } from '../../../support/broker/memory.ts'
import { slotOf } from '../../../support/broker/raw-client.ts'
import { type SecuredCluster, secured } from '../../auth/support.ts'

export function withListeners(
  pools: Partial<MemoryLimits['pools']>,
  run: (cluster: SecuredCluster) => Promise<void>,
  auth?: AuthOptions,
): Promise<void> {
  return secured(0, async (cluster) => {
    await cluster.start(0, auth, {
      memory: limitsWith(pools),
      metadataShards: 1,
      httpApi: { allowedHosts: [], readConsoleFile: async () => EMPTY },
      walrus: { host: '', port: 9091, user: '', initialTopic: '', maxSegmentEntries: 1_000_000 },
      kafka: {
        port: 9092,
        advertiseHost: brokerHost(0),
        advertisePort: 0,
        requestBytesMax: 2 ** 22,
        autoCreateTopics: false,
      },
    })
    await run(cluster)
    assert.deepEqual(
      cluster.logs.filter(({ level }) => level === 'error'),
      [],
    )
  })
}

/** Creates the topic `t` with one partition. */
export async function createTopic(cluster: SecuredCluster): Promise<TopicId> {
  await using client = cluster.client()
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await cluster.pause(500)
  return (await client.admin().describeTopic('t')).topicId as TopicId
}

export function connectWalrus(cluster: SecuredCluster): Promise<WalrusClient> {
  return WalrusClient.connect(cluster.ports().streams, cluster.broker().walrus ?? assert.fail())
}

/** A native connection after its hello. `onFrame` gets the later frames. */
export async function connectNative(
  cluster: SecuredCluster,
  onFrame: (frame: Uint8Array) => void = () => {},
): Promise<Connection> {
  const socket = await cluster.ports().streams.connect(cluster.broker().client, { timeoutMs: 1000 })
  const frames = new FrameReader(2 ** 26)
  let count = 0
  await new Promise<void>((resolve) => {
    socket.handle({
      onData: (chunk) => frames.push(chunk, (frame) => (count++ ? onFrame(frame) : resolve())),
      onClose: () => {},
    })
    const greeting = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }
    socket.write([requestFrame(hello, 1, 1, greeting)])
  })
  return socket
}

export async function produceNative(
  cluster: SecuredCluster,
  topicId: TopicId,
  batch: Uint8Array,
): Promise<ProduceResult> {
  let answer: Uint8Array | undefined
  const socket = await connectNative(cluster, (frame) => {
    answer = frame
  })
  socket.write(produceFrame(1, 2, ACKS_ALL, 5000, [slotOf(topicId, 0, batch)]))
  while (answer === undefined) await cluster.pause(10)
  socket.destroy()
  return readProduced(answer)[0] ?? assert.fail()
}
