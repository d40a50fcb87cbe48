// Every reader can pass the gap in the offsets that `force-end` leaves.

import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { uncommittedBatches } from '../../../../src/client/consumer/feed.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { Rig } from '../../../support/cli/rig.ts'
import { readValues } from '../../../support/client/read.ts'
import { FIVE_VOTERS } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

const SKIP = { onUnreadable: 'skip' } as const
const SETTINGS = { settings: { defaultReplicationFactor: 3 } }

async function send(cluster: Cluster, key: string): Promise<void> {
  await using producer = cluster.client.producer()
  await producer.send({ topic: 't', key, value: key })
}

function cli(cluster: Cluster, line: string): ReturnType<Rig['run']> {
  const rig = new Rig()
  rig.connect = () => cluster.connect()
  return rig.run(line.split(' '))
}

/** Loses the record `lost`, which follows `before`. */
async function leaveGap(cluster: Cluster): Promise<void> {
  const { ranges } = await cluster.admin.describeTopic('t')
  const [rolledBack = -1, ...late] = (ranges[0]?.segments[0]?.replicas ?? []).map((node) =>
    cluster.indexOf(node),
  )
  await send(cluster, 'before')
  const { disk } = cluster.machine(rolledBack)
  const image = disk.snapshot()
  await send(cluster, 'lost')
  for (const at of cluster.machines.keys()) cluster.kill(at)
  disk.restore(image)
  const early = [...cluster.machines.keys()].filter((at) => !late.includes(at))
  await Promise.all(early.map((at) => cluster.start(at)))
  await cluster.sleep(15_000)
  assert.equal((await cli(cluster, 'force-end --all --yes')).code, 0)
  await cluster.sleep(5000)
  await Promise.all(late.map((at) => cluster.start(at)))
  await cluster.sleep(15_000)
}

for (const cleanupPolicy of ['delete', 'compact'] as const)
  test(`a table passes a gap with onUnreadable (${cleanupPolicy})`, () =>
    simulate(FIVE_VOTERS, SETTINGS, async (cluster) => {
      const { admin, client } = cluster
      await admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy } })
      await using running = client.table('t', SKIP)
      await running.ready
      await leaveGap(cluster)
      await assert.rejects(client.table('t').ready, { code: 'RECORDS_LOST' })
      const skipped: number[] = []
      await using atGap = client.table('t', { onUnreadable: ({ offset }) => skipped.push(offset) })
      await atGap.ready
      await client
        .producer({ transactionalId: 'tx' })
        .transaction((open) => open.send({ topic: 't', key: 'after', value: 'after' }))
      await cluster.sleep(5000)
      if (cleanupPolicy === 'compact') await admin.compactTopic('t')
      await using later = client.table('t', SKIP)
      await later.ready
      for (const table of [atGap, later])
        assert.deepEqual(
          Array.from(table, ([key]) => String(key)),
          ['before', 'after'],
        )
      assert.ok(running.has('after'))
      assert.deepEqual(skipped, [1])
    }))

for (const isLast of [true, false])
  test(`groups and their tools pass a gap ${isLast ? 'at the end' : 'between records'}`, () =>
    simulate(FIVE_VOTERS, SETTINGS, async (cluster) => {
      const { admin, client } = cluster
      await admin.createTopic('t', { policy: { partitions: 1 } })
      await leaveGap(cluster)
      if (!isLast) await send(cluster, 'after')
      const expected = isLast ? ['before'] : ['before', 'after']
      const input = (group: string) => ({ group, topic: 't', stopAtEnd: true, ...SKIP })
      const seen: string[] = []
      const eachRecord = ({ value }: { value: unknown }): void => void seen.push(String(value))
      await client.consumer(input('run')).run({ eachRecord })
      await client.consumer(input('retries')).run({ eachRecord, nonBlockingRetries: true })
      const sink = new Writable({
        objectMode: true,
        write: (value, _encoding, done) => done(eachRecord({ value }) ?? null),
      })
      await client
        .consumer(input('stream'))
        .writeTo(sink, ({ records }) => records.map(({ value }) => String(value)))
      assert.deepEqual(seen, [...expected, ...expected, ...expected])
      await admin.createTopic('out', { policy: { partitions: 1 } })
      await client
        .pipeline({
          input: input('pipeline'),
          output: { topic: 'out' },
          transform: ({ value }) => ({ value }),
        })
        .run()
      assert.deepEqual(await readValues(client, 'out'), expected)
      for (const group of ['run', 'retries', 'stream', 'pipeline'])
        assert.equal((await admin.describeGroup(group)).lag, 0, group)

      const highWatermark = (await admin.listOffsets('t', 'latest'))[0]?.offset ?? 0
      const range = { topic: 't', partition: 0, offset: 0, highWatermark }
      const { signal } = new AbortController()
      let batches = 0
      for await (const _ of uncommittedBatches(Reflect.get(client, 'cluster'), range, 1e6, signal))
        batches++
      assert.equal(batches, expected.length)

      const dryRun = true
      await admin.alterTopic('t', { retentionMs: 1000 }, { dryRun })
      await admin.alterTopic('t', { retentionBytes: 2 ** 20 }, { dryRun })
      await admin.deleteRecords('t', { timestampMs: 1 }, { dryRun })
      await admin.deleteTopic('t', { dryRun })
      for (const line of [
        'consume t --last 1 --skip-unreadable',
        'reset-offsets run 5 --yes',
        'reset-offsets run @0 --yes',
        'reset-offsets run @2100-01-01 --yes',
        'reset-offsets run earliest --yes',
        'reset-offsets run latest --yes',
      ]) {
        const { code, err } = await cli(cluster, line)
        assert.equal(code, 0, `${line}: ${err}`)
      }
    }))
