// One broker with all four listeners, in virtual time.

import assert from 'node:assert/strict'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { AuthOptions } from '../../../../src/broker/auth/options.ts'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { MemoryLimits } from '../../../../src/model/memory-limits.ts'
import type { Connection } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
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
import { kafkaListener, unsecured, walrusListener } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

export function withListeners(
  pools: Partial<MemoryLimits['pools']>,
  run: (cluster: Cluster) => Promise<void>,
  auth?: AuthOptions,
): Promise<void> {
  const settings = {
    memory: limitsWith(pools),
    metadataShards: 1,
    httpApi: { allowedHosts: [], readConsoleFile: async () => EMPTY },
    walrus: walrusListener(0),
    kafka: kafkaListener(0),
  }
  return simulate(unsecured(1, settings), { auth }, async (cluster) => {
    await run(cluster)
    assert.deepEqual(
      cluster.logs.filter(({ level }) => level === 'error'),
      [],
    )
  })
}

/** Creates the topic `t` with one partition. */
export async function createTopic(cluster: Cluster): Promise<TopicId> {
  await using client = cluster.connect()
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await cluster.sleep(500)
  return (await client.admin().describeTopic('t')).topicId as TopicId
}

/** A native connection after its hello. `onFrame` gets the later frames. */
export async function connectNative(
  cluster: Cluster,
  onFrame: (frame: Uint8Array) => void = () => {},
): Promise<Connection> {
  const socket = await cluster
    .clientPorts()
    .streams.connect(cluster.broker().client, { timeoutMs: 1000 })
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
  cluster: Cluster,
  topicId: TopicId,
  batch: Uint8Array,
): Promise<ProduceResult> {
  let answer: Uint8Array | undefined
  const socket = await connectNative(cluster, (frame) => {
    answer = frame
  })
  socket.write(produceFrame(1, 2, ACKS_ALL, 5000, [slotOf(topicId, 0, batch)]))
  const frame = await cluster.until(() => answer)
  socket.destroy()
  return readProduced(frame)[0] ?? assert.fail()
}
