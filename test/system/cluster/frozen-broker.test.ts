import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { Deployment, SERVICE } from '../../support/deployment.ts'
import { LocalCluster, SMALL_WAL } from '../../support/local-cluster.ts'
import { within } from '../../support/time.ts'

test('an application with TLS and a login fails over from a frozen broker [long]', async (t) => {
  const deployment = new Deployment({ topics: ['payments'] })
  const flags = [SMALL_WAL, '--metadata-shards=4']
  const cluster = await LocalCluster.form({ deployment, brokers: 3, flags })
  t.after(() => cluster.close())
  await using operator = cluster.connect()
  const admin = operator.admin()
  await admin.createTopic('payments', { policy: { partitions: 3, ranges: 3, rangeMode: 'fixed' } })
  const { brokers } = await admin.describeCluster()
  assert.equal(new Set(brokers.map(({ rackLabel }) => rackLabel)).size, 3)

  const logged: string[] = []
  const note = (message: string): void => void logged.push(message)
  const log = { debug: note, info: note, warn: note, error: note }
  await using service = new EastGuard({ ...SERVICE, seeds: cluster.seeds, log })
  await assert.rejects(service.admin().deleteTopic('payments'), { code: 'NOT_AUTHORIZED' })
  const producer = service.producer()
  const consumer = service.consumer({ topic: 'payments' })
  const read: string[] = []
  const reading = (async () => {
    for await (const { value } of consumer) if (String(value) !== '') read.push(String(value))
  })()
  const sent: string[] = []
  const pay = async (): Promise<void> => {
    const records = [0, 1, 2].map((partition) => ({
      topic: 'payments',
      partition,
      value: `${sent.length + partition}`,
    }))
    sent.push(...records.map(({ value }) => value))
    await producer.sendBatch(records)
    await within(60_000, 'the records are read', () => read.length >= sent.length)
  }
  await pay()
  const { ranges } = await admin.describeTopic('payments')
  const leader = brokers.find(({ nodeId }) => nodeId === ranges[0]?.segments.at(-1)?.replicas[0])
  const frozen = cluster.brokers.find(({ name }) => name === leader?.displayName) ?? assert.fail()
  // Without a sequence, a batch stays with its broker until the client gives up the connection.
  const plain = service.producer({ idempotent: false })
  const sendPlain = (): Promise<unknown> =>
    plain.send({ topic: 'payments', partition: 0, value: '' })
  await sendPlain()
  frozen.pause()
  const unanswered = Promise.allSettled([sendPlain()])
  await pay()
  await within(
    60_000,
    () => `the client gives up its connection: ${logged.join('; ')}`,
    () => logged.some((line) => line.includes('the broker does not answer')),
  )
  await pay()
  await unanswered
  frozen.resume()
  await Promise.all([consumer.close(), reading])
  assert.deepEqual(read.sort(), sent)
  await within(
    120_000,
    'a scheduled backup is taken',
    async () => (await admin.listBackups()).length > 0,
    1000,
  )
})
