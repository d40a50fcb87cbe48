import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError, SendResult } from '../../../src/index.ts'
import { FakePartition } from '../../support/client/fake-log.ts'
import { readAll } from '../../support/client/read.ts'
import { warningLog } from '../../support/client/warnings.ts'
import { topicWorld } from '../../support/client/world.ts'

for (const path of ['a known topic', 'a topic lookup', 'a full buffer', 'a new partition']) {
  test(`send and sendBatch capture key, value and headers with ${path}`, async () => {
    await using w = await topicWorld(2)
    const producer = w.client.producer(path === 'a full buffer' ? { bufferBytes: 100 } : {})
    if (path !== 'a topic lookup')
      await w.until(producer.send({ topic: 't', partition: 0, value: '' }))
    const partition = path === 'a new partition' ? 2 : 1
    w.topic.partitions.push(new FakePartition())
    w.topic.policy = { ...w.topic.policy, partitions: 3 }
    const bytes = Buffer.alloc(3)
    const expected = Array.from({ length: 200 }, (_, i) => String(100 + i))
    const sends = expected.map((text, i) => {
      bytes.write(text)
      const field = [{ value: bytes }, { key: bytes }, { headers: { h: bytes } }][i % 3]
      const record = { topic: 't', partition, value: '', ...field }
      return i % 2 === 0 ? producer.send(record) : producer.sendBatch([record])
    })
    bytes.fill(0)
    await w.until(Promise.all(sends))
    const records = await w.until(readAll(w.client, 't', { partitions: [partition] }))
    const stored = records.map(({ key, value, headers }) =>
      Buffer.from(key ?? headers[0]?.value ?? value ?? []).toString(),
    )
    assert.deepEqual(stored, expected)
  })
}

test('a failed sendBatch reports the outcome of each record', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer({ deliveryTimeoutMs: 1000 })
  const records = ['t', 'missing', 't'].map((name, i) => ({ topic: name, value: `v${i}` }))
  const outcome =
    (expected: string[], storedCount: number, maybeStored: boolean) =>
    ({ code, detail }: EastGuardError): boolean => {
      const results = detail['results'] as SendResult[]
      assert.deepEqual(
        results.map((r) => `${r.status} ${r.status === 'stored' ? r.offset : r.error.code}`),
        expected,
      )
      assert.deepEqual([detail['storedCount'], detail['maybeStored']], [storedCount, maybeStored])
      return code === 'UNKNOWN_TOPIC'
    }
  await assert.rejects(
    w.until(producer.sendBatch(records)),
    outcome(['stored 0', 'failed UNKNOWN_TOPIC', 'stored 1'], 2, false),
  )
  assert.deepEqual(w.broker.values(w.topic, 0), ['v0', 'v2'])
  w.broker.fate = () => ({ kind: 'silence', stored: true })
  await assert.rejects(
    w.until(producer.sendBatch(records)),
    outcome(['unknown TIMEOUT', 'failed UNKNOWN_TOPIC', 'unknown TIMEOUT'], 0, true),
  )
})

for (const state of ['down', 'silent', 'down after the topic lookup']) {
  test(`send warns once after 5 s when the only broker is ${state}`, async () => {
    const { log, warnings } = warningLog()
    await using w = await topicWorld(1, { log })
    if (state === 'down after the topic lookup')
      await w.until(w.client.admin().listOffsets('t', 'latest'))
    if (state === 'silent') w.broker.setDeaf(true)
    else await w.broker.stop()
    const sent = w.client.producer().send({ topic: 't', value: 'v' })
    await w.pass(4500)
    assert.equal(warnings.length, 0)
    await w.pass(3000)
    assert.match(warnings[0] ?? '', /'t' could not be written for \d s.*broker:2921/)
    await w.pass(40_000)
    if (state === 'silent') w.broker.setDeaf(false)
    else await w.broker.start(w.network.streams('broker'))
    assert.equal((await w.until(sent)).offset, 0)
    assert.equal(warnings.length, 1)
  })
}
