// Group consumers on a topic that is compacted while they read it, and afterwards.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { CODECS } from '../../../src/base/compression/codecs.ts'
import { pause } from '../../support/time.ts'
import { type Driver, TOPIC } from './drivers.ts'
import { type Harness, type Row, readAll } from './harness.ts'

const SEGMENT_BYTES = 64 * 1024
const EXPIRY_MS = 3000

export async function compacted(harness: Harness, driver: Pick<Driver, 'consume'>): Promise<void> {
  const { native } = await harness.startCluster({
    brokers: 1,
    config: { kafka_initial_rebalance_delay_ms: 0, retention_check_ms: 500 },
  })
  const admin = native.admin()
  // Each write fills a segment.
  await admin.createTopic(TOPIC, { policy: { partitions: 2, segmentEntries: 2 } })
  let writes = 0
  const write = async (prefix: string, value: string | null): Promise<void> => {
    const codec = CODECS[writes++ % CODECS.length] ?? 'none'
    await using producer = native.producer({ codec })
    await producer.sendBatch(
      Array.from({ length: 20 }, (_, i) => ({
        topic: TOPIC,
        partition: 0,
        key: `${prefix}${i}`,
        value,
      })),
    )
    const filler = randomBytes(SEGMENT_BYTES).toString('base64')
    await producer.send({ topic: TOPIC, partition: 1, key: `${writes}`, value: filler })
  }
  const untilCommitted = (group: string): Promise<void> =>
    harness.until(`${group} has no lag`, async () => {
      const described = await admin.describeGroup(group).catch(() => undefined)
      return described?.partitions.filter(({ lag }) => lag === 0).length === 2
    })
  const offsetsOf = (rows: readonly Row[]): string[] =>
    rows.map(({ partition, offset }) => `${partition}:${offset}`).sort()
  const value = 'v'.repeat(200)

  for (const prefix of 'abc') await write(prefix, value)
  const early = driver.consume(harness, 'early', 'earliest')
  await untilCommitted('early')
  early.program.child.kill('SIGSTOP')
  for (const prefix of 'def') await write(prefix, value)
  await admin.alterTopic(TOPIC, { cleanupPolicy: 'compact', deleteRetentionMs: 0 })
  await admin.compactTopic(TOPIC)
  early.program.child.kill('SIGCONT')
  await untilCommitted('early')
  assert.deepEqual(offsetsOf(early.rows()), offsetsOf(await readAll(native, TOPIC)))
  await harness.stop(early.program, 'SIGKILL')

  // Partition 1 keeps the segments apart, and in several of them partition 0 has no survivor.
  await admin.alterTopic(TOPIC, { segmentBytes: SEGMENT_BYTES })
  for (const prefix of 'ggggghi') await write(prefix, value)
  await write('i', null)
  await admin.compactTopic(TOPIC)
  await pause(EXPIRY_MS)
  const late = driver.consume(harness, 'late', 'earliest')
  await untilCommitted('late')
  assert.deepEqual(offsetsOf(late.rows()), offsetsOf(await readAll(native, TOPIC)))
}
