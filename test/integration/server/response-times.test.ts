// How long clients of one broker wait, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LISTEN_MS } from '../../../src/core/swim/timings.ts'
import { readAll } from '../../support/client/read.ts'
import { statusAt } from '../../support/probes.ts'
import { simulate, timed } from '../../support/simulate.ts'

const SYNC_MS = 500

test('a new single broker only listens for a cluster before it is ready and takes a record', () =>
  simulate({ brokers: 0, settings: { metadataShards: 256 } }, async (cluster) => {
    await cluster.start(0)
    await cluster.admin.createTopic('t')
    await cluster.client.producer({ lingerMs: 0 }).send({ topic: 't', value: 'x' })
    // Each disk operation takes up to 1 ms.
    assert.ok(cluster.now < LISTEN_MS + 200, `${cluster.now} ms`)
  }))

for (const [title, prefix, readMs] of [
  ['500 ms WAL syncs delay acknowledgements by up to two syncs, and no read', 'wal', 50],
  ['if metadata syncs are as slow, a read waits for at most one', '', SYNC_MS + 50],
] as const)
  test(title, () =>
    simulate({ brokers: 1 }, async (cluster) => {
      const { admin, client } = cluster
      const producer = client.producer({ lingerMs: 0 })
      for (const topic of ['read', 'written']) await admin.createTopic(topic)
      for (const topic of ['read', 'written']) await producer.send({ topic, value: 'x' })
      const machine = cluster.machine()
      // A write to the WAL is durable when it returns.
      machine.disk.before = ({ kind, path }) =>
        path.startsWith(prefix) && /^(write|sync)/.test(kind) ? cluster.sleep(SYNC_MS) : undefined

      const endMs = cluster.now + 12 * SYNC_MS
      const slowest = async (call: () => Promise<unknown>): Promise<number> => {
        let slowestMs = 0
        for (; cluster.now < endMs; await cluster.sleep(97))
          slowestMs = Math.max(slowestMs, await timed(cluster, call))
        return slowestMs
      }
      const send = (): Promise<unknown> => producer.send({ topic: 'written', value: 'x' })
      const [sendMs, consumeMs, describeMs, healthMs] = await Promise.all([
        Promise.all(Array.from({ length: 4 }, () => slowest(send))).then((all) => Math.max(...all)),
        slowest(async () => assert.equal((await readAll(client, 'read')).length, 1)),
        slowest(() => admin.describeTopics()),
        slowest(async () => assert.equal(await statusAt(cluster, 0, '/healthz'), 200)),
      ])
      assert.ok(sendMs >= SYNC_MS && sendMs < 2 * SYNC_MS + 50, `a send took ${sendMs} ms`)
      assert.ok(Math.max(consumeMs, describeMs) < readMs, `${consumeMs} and ${describeMs} ms`)
      assert.equal(healthMs, 0)
    }),
  )

test('writes resume within 3 s after a full disk has space again', () =>
  simulate({ brokers: 1 }, async (cluster) => {
    await cluster.admin.createTopic('t')
    const record = { topic: 't', value: new Uint8Array(100_000) }
    const impatient = cluster.client.producer({ deliveryTimeoutMs: 1000, codec: 'none' })
    await impatient.send(record)
    cluster.machine().setFull(true)
    await cluster.until(() =>
      impatient.send(record).then(
        () => false,
        (error) => /STORAGE_FULL/.test(error.message),
      ),
    )
    const sent = cluster.client.producer().send(record)
    await cluster.sleep(20_000)
    cluster.machine().setFull(false)
    const waitedMs = await timed(cluster, () => sent)
    assert.ok(waitedMs < 3000, `${waitedMs} ms`)
  }))

test('a silent first seed delays only the first call, by about a second, and is closed with the client', () =>
  simulate({ brokers: 1 }, async (cluster) => {
    let open = 0
    await cluster.clientPorts('silent').streams.listen({ host: 'silent', port: 2921 }, (socket) => {
      open++
      socket.handle({ onData: () => {}, onEnd: () => socket.end(), onClose: () => open-- })
    })
    const client = cluster.connect({ seeds: ['silent', cluster.machine().host] })
    const firstMs = await timed(cluster, () => client.admin().listTopics())
    const secondMs = await timed(cluster, () => client.admin().describeCluster())
    assert.ok(firstMs < 1100 && secondMs < 50, `${firstMs} and ${secondMs} ms`)
    assert.equal(open, 1)
    assert.ok((await timed(cluster, () => client.close())) < 50)
    await cluster.until(() => open === 0, 50)
  }))
