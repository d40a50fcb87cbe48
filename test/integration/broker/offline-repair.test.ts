// Offline repair on a broker whose journal lacks some metadata shards.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { journaledState } from '../../../src/broker/metadata/shards/journaled-state.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { JOURNAL_DIR, readJournal } from '../../../src/storage/journal/journal.ts'
import { snapshotPath } from '../../../src/storage/journal/snapshot-file.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'

const TOPICS = Array.from({ length: 20 }, (_, i) => `t${i}`)

test('[I1] a repair keeps the records of topics whose metadata is on other brokers', () =>
  simulate({ brokers: 5 }, async (cluster) => {
    await cluster.sleep(30_000)
    await using producer = cluster.client.producer()
    const onLast: string[] = []
    for (const topic of TOPICS) {
      const policy = { partitions: 1, replicationFactor: 1 }
      const { ranges } = await cluster.admin.createTopic(topic, { policy })
      if (ranges[0]?.segments[0]?.replicas.some((node) => cluster.indexOf(node) === 4))
        onLast.push(topic)
    }
    await Promise.all(TOPICS.map((topic) => producer.send({ topic, value: topic })))
    cluster.kill(4)

    const { ports, disk } = cluster.world.process('repair', cluster.machine(4).disk)
    const known = [...journaledState(await readJournal(disk)).topics.values()]
    assert.ok(onLast.some((topic) => !known.some(({ name }) => name === topic)))
    const settings = brokerSettings('repair', SIZES)
    await repairDataDir({ ports: { ...ports, disk }, settings, accept: async () => true })

    await cluster.start(4)
    for (const topic of onLast) assert.deepEqual(await readValues(cluster.client, topic), [topic])
  }))

test("a damaged journal of another core is left to that core's repair", () =>
  simulate({ brokers: 2 }, async (cluster) => {
    await cluster.admin.createTopic('t')
    for (const index of [0, 1]) await cluster.stop(index)
    const device = cluster.machine(1).disk
    device.replace(snapshotPath(JOURNAL_DIR, 0), new Uint8Array(100))
    const sibling = cluster.world.process('sibling', device).disk
    await assert.rejects(readJournal(sibling), { code: 'DAMAGED' })

    const { ports, disk } = cluster.world.process('repair', cluster.machine(0).disk)
    const isRepaired = await repairDataDir({
      ports: { ...ports, disk },
      settings: brokerSettings('repair', SIZES),
      siblingDisks: [sibling],
      accept: async () => true,
    })
    assert.ok(isRepaired)
  }))
