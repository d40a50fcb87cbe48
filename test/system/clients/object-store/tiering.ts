// A Kafka client tiers topics, and kcat reads them through an outage and from the store alone.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import kafkajs from 'kafkajs'
import { parseRow } from '../drivers.ts'
import type { Harness, Program } from '../harness.ts'
import { kcat } from '../install.ts'
import type { SeaweedFs } from './seaweedfs.ts'
import {
  assertNoSecret,
  assertSameRecords,
  PARTITIONS,
  segmentFiles,
  startSite,
  storeConfig,
  type Written,
  write,
} from './support.ts'

const LOCAL_MS = 1000
/** Many retention checks and failed uploads. */
const OUTAGE_MS = 10_000

function configs(localRetentionMs: number): { name: string; value: string }[] {
  return [
    { name: 'remote.storage.enable', value: 'true' },
    { name: 'local.retention.ms', value: `${localRetentionMs}` },
    { name: 'segment.ms', value: '2000' },
  ]
}

export async function tiering(harness: Harness, server: SeaweedFs): Promise<void> {
  const site = await startSite(harness, storeConfig(server, 'tiering'))
  const admin = site.native.admin()
  const producer = site.native.producer()
  const kafka = new kafkajs.Kafka({
    brokers: site.cluster.kafkaBrokers,
    logLevel: kafkajs.logLevel.NOTHING,
  }).admin()
  harness.cleanups.push(() => kafka.disconnect())
  const shape = { numPartitions: PARTITIONS.length, replicationFactor: 3 }
  await kafka.createTopics({
    timeout: 30_000,
    topics: [
      { topic: 'history', ...shape, configEntries: configs(LOCAL_MS) },
      { topic: 'uploaded', ...shape, configEntries: configs(3_600_000) },
    ],
  })
  const written: Written[] = []
  /** Resolves when the records are in a sealed segment. */
  const writeSegment = async (topic: string, records: number): Promise<void> => {
    const sealed = async (): Promise<number> => {
      const { uploadedSegments, pendingSegments } = await admin.describeRemoteStorage(topic)
      return uploadedSegments + pendingSegments
    }
    const before = await sealed()
    const values = Array.from({ length: records }, () => randomBytes(2048).toString('hex'))
    const rows = await write(producer, topic, values)
    if (topic === 'history') written.push(...rows)
    await harness.until(`${topic} rolls`, async () => (await sealed()) > before)
  }
  const untilNoFiles = (topic: string): Promise<void> =>
    harness.until(`no broker has a file of ${topic}`, () => segmentFiles(site, topic).length === 0)
  const consume = (...flags: string[]): Program => {
    const words = `-b ${harness.brokers} -C -t history -u -f %p\t%o\t%k\t%s\n -X auto.offset.reset=error`
    return harness.start('kcat', kcat(...words.split(' '), ...flags))
  }
  const readFrom = async (position: string): Promise<ReturnType<typeof parseRow>[]> => {
    const reader = consume('-o', position, '-e')
    await harness.stop(reader)
    return reader.lines.map(parseRow)
  }

  // The first is larger than one object.
  for (const records of [3000, 300]) await writeSegment('history', records)
  await writeSegment('uploaded', 30)
  await untilNoFiles('history')
  await harness.until('the other topic is uploaded', async () => {
    return (await admin.describeRemoteStorage('uploaded')).pendingSegments === 0
  })

  await server.kill()
  const waiting = consume('-o', '0')
  const uploadedFiles = segmentFiles(site, 'uploaded')
  const type = kafkajs.ConfigResourceTypes.TOPIC
  const resources = [{ type, name: 'uploaded', configEntries: configs(LOCAL_MS) }]
  await kafka.alterConfigs({ validateOnly: false, resources })
  const { offloadedSegments } = await admin.describeRemoteStorage('history')
  for (const records of [300, 300]) await writeSegment('history', records)
  assert.ok(uploadedFiles.length >= 3, 'each replica has the uploaded segment')
  // A replica writes a small segment's file only after the seal.
  await harness.until('each replica has its files', () => segmentFiles(site, 'history').length >= 6)
  const newFiles = segmentFiles(site, 'history')
  await harness.until('uploads lag', async () => {
    return (await admin.describeRemoteStorage('history')).lagMs > OUTAGE_MS
  })
  const deleted = [...uploadedFiles, ...newFiles].filter((path) => !existsSync(path))
  assert.deepEqual(deleted, [])
  assert.equal((await admin.describeRemoteStorage('history')).offloadedSegments, offloadedSegments)
  assert.equal(waiting.lines.length, 0, 'the first records are only in the store')

  await server.restart()
  await harness.until('kcat resumes', () => waiting.lines.length >= written.length)
  assertSameRecords(waiting.lines.map(parseRow), written)
  await harness.stop(waiting, 'SIGKILL')
  for (const topic of ['history', 'uploaded']) await untilNoFiles(topic)

  assertSameRecords(await readFrom('0'), written)
  for (const { timestamp } of [written[1500], written[3150], written.at(-1)].flatMap(
    (r) => r ?? [],
  )) {
    const expected = written.filter((row) => row.timestamp >= timestamp)
    assertSameRecords(await readFrom(`s@${timestamp}`), expected)
  }
  assert.deepEqual(segmentFiles(site, 'history'), [])
  for (const broker of site.cluster.brokers)
    assertNoSecret(`the log of ${broker.name}`, broker.log(), server.secretAccessKey)
}
