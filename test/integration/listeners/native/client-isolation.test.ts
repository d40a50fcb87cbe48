// A misbehaving client never slows another. Computation takes no virtual time, so any extra latency
// is caused by the misbehaving client.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/base/timing.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { Connection } from '../../../../src/ports/streams.ts'
import type { SimProcess } from '../../../../src/sim/process.ts'
import { storagePlan } from '../../../../src/sim/scenarios/storage/plan.ts'
import { BROKER_HOST, CLIENT_PORT } from '../../../../src/sim/settings.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { requestFrame } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { ONE_BROKER } from '../../groups/support.ts'

const SENDS = 400
const EACH_MS = 10
const HELLO = requestFrame(hello, 1, 1, {
  versionMin: 1,
  versionMax: 1,
  clientName: 'bad',
  clusterId: '',
})

type Bad = (client: SimProcess, topicId: TopicId) => Promise<void>

async function connect({ ports }: SimProcess): Promise<Connection> {
  const to = { host: BROKER_HOST, port: CLIENT_PORT }
  const connection = await ports.streams.connect(to, { timeoutMs: 1000 })
  connection.handle({ onData: () => {}, onClose: () => {} })
  return connection
}

const BAD: Readonly<Record<string, Bad>> = {
  'says nothing': async (client) => {
    await connect(client)
  },
  'sends a byte now and then': async (client) => {
    const connection = await connect(client)
    for (const byte of HELLO) {
      connection.write([Uint8Array.of(byte)])
      await sleep(client.ports.clock, 100)
    }
  },
  'never reads its answers': async (client, topicId) => {
    const connection = await connect(client)
    connection.pause()
    connection.write([HELLO])
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 4_000_000 }]
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 4_000_000, partitions }
    for (let id = 2; id < 200; id++) connection.write([requestFrame(fetch, 1, id, request)])
  },
  'vanishes in the middle of a frame, again and again': async (client) => {
    for (;;) {
      const connection = await connect(client)
      connection.write([HELLO, HELLO.subarray(0, 7)])
      await sleep(client.ports.clock, 5)
      connection.destroy()
      await sleep(client.ports.clock, 20)
    }
  },
  'sends garbage': async (client) => {
    for (;;) {
      const connection = await connect(client)
      connection.write([HELLO, client.ports.random.bytes(5000)])
      await sleep(client.ports.clock, 30)
      connection.destroy()
    }
  },
}

/** How long each send took, in virtual ms, sorted. */
async function sendTimes(bad: readonly Bad[]): Promise<readonly number[]> {
  const times: number[] = []
  const setup = { diskLatencyMs: 1, settings: storagePlan(1).settings }
  await simulate(ONE_BROKER, setup, async (cluster) => {
    const { world, client } = cluster
    const topic = await client.admin().createTopic('t', { policy: { partitions: 1 } })
    const producer = client.producer({ lingerMs: 0 })
    for (const [i, behave] of bad.entries()) {
      // A bad client's calls fail when the broker has had enough of it.
      behave(world.process(`bad-${i}`), topic.topicId).catch(() => {})
    }
    for (let i = 0; i < SENDS; i++) {
      times.push(await timed(cluster, () => producer.send({ topic: 't', value: 'x'.repeat(500) })))
      await cluster.sleep(EACH_MS)
    }
  })
  return times.sort((a, b) => a - b)
}

function at(sorted: readonly number[], share: number): number {
  return sorted[Math.floor(share * (sorted.length - 1))] as number
}

test('ten misbehaving clients of each kind do not slow other clients', async () => {
  const alone = await sendTimes([])
  const all = Object.values(BAD).flatMap((behave) => Array.from({ length: 10 }, () => behave))
  const beside = await sendTimes(all)
  for (const share of [0.5, 0.99]) {
    const [one, other] = [at(alone, share), at(beside, share)]
    assert.ok(other <= one * 1.25, `${share}: ${other} ms beside them, ${one} ms alone`)
  }
})
