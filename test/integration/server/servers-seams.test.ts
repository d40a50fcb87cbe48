// Servers with several cores, together with backups, compaction, transactions, full disks and replacements.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { registeredServers } from '../../../src/core/metadata/servers.ts'
import { isCounted } from '../../../src/core/metadata/voters.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { timed } from '../../support/simulate.ts'
import { compactNow, listRecords, TOPIC, writePairs } from '../broker/compaction/support.ts'
import { recordsOf, valuesOf, withStore, writeRounds } from '../object-storage/support.ts'
import { type Servers, withServers } from './servers.ts'

const TWO_RANGES = { partitions: 2, ranges: 2, segmentMs: 1000 }

/** The distinct lists of servers that hold the topic's segments, such as "0,1,2". */
async function holders(servers: Servers, topic: string): Promise<readonly string[]> {
  const lists = (await servers.segments(topic)).map(({ replicas }) =>
    replicas.map((node) => String(servers.indexOf(node))).toSorted(),
  )
  return [...new Set(lists.map(String))]
}

async function untilHeldBy(servers: Servers, cluster: Cluster, topic: string, expected: string) {
  await cluster.until(
    `servers ${expected} hold every segment`,
    async () => (await holders(servers, topic)).join(' ') === expected,
    60_000,
  )
}

for (const cores of [[3], [3, 2], [3, 2, 1]]) {
  test(`a restored topic gets one replica on each server (${cores.join(', ')} cores) [long]`, () =>
    withServers(cores, { ...withStore(), brokers: 0 }, async (servers, cluster) => {
      await cluster.admin.createTopic('t', { policy: TWO_RANGES })
      await writeRounds(cluster, 't', 4)
      const records = await recordsOf(cluster.client, 't')
      await cluster.admin.backup()
      await cluster.admin.deleteTopic('t')
      await cluster.admin.restore()
      await untilHeldBy(servers, cluster, 't', numbers(cores.length).join())
      cluster.store.faults.outage = 'refuse'
      if (cores.length === 3) servers.at(0).powerOff()
      assert.deepEqual(await recordsOf(cluster.client, 't'), records)
    }))

  test(`compaction keeps one replica on each server across a split and a core's removal (${cores.join(', ')} cores) [long]`, () =>
    withServers(cores, {}, async (servers, cluster) => {
      const policy = { partitions: 2, cleanupPolicy: 'compact', segmentEntries: 1 } as const
      await cluster.admin.createTopic(TOPIC, { policy })
      for (const pairs of ['a=1 b=2', 'a=3', 'c=4']) await writePairs(cluster, pairs)
      await cluster.admin.splitRange(TOPIC, 0)
      await writePairs(cluster, 'b=5')
      assert.equal(await compactNow(cluster), 'done')
      await writePairs(cluster, 'c=6')
      for (const node of servers.at(0).nodeIds.slice(1))
        await cluster.admin.setBrokerRole(node, 'removed')
      assert.equal(await compactNow(cluster), 'done')
      await cluster.until('the cores hold nothing', () => servers.at(0).cores.length === 1, 90_000)
      await untilHeldBy(servers, cluster, TOPIC, numbers(cores.length).join())
      assert.equal(await listRecords(cluster.client), '2:a=3 4:b=5 5:c=6')
    }))
}

for (const cores of [[3], [2, 2, 2]]) {
  test(`an open transaction commits after each server has lost power (${cores.join(', ')} cores) [long]`, () =>
    withServers(cores, {}, async (servers, cluster) => {
      await cluster.admin.createTopic('t', { policy: TWO_RANGES })
      await using producer = cluster.client.producer({
        transactionalId: 'tx',
        transactionTimeoutMs: 300_000,
      })
      const sent: string[] = []
      await producer.transaction(async (tx) => {
        const send = async (): Promise<void> => {
          for (const partition of [0, 1]) {
            const value = String(sent.length)
            await tx.send({ topic: 't', partition, value })
            sent.push(value)
          }
        }
        await send()
        for (const server of servers.all) {
          server.powerOff()
          if (cores.length > 1) await send()
          await servers.start()
          await send()
        }
      })
      assert.deepEqual(await valuesOf(cluster.client, 't'), sent.toSorted())
    }))
}

test('writes go on without a server whose disk is full, and return to it [long]', () =>
  withServers([3, 2, 1], { settings: { reserveBytes: 2 ** 24 } }, async (servers, cluster) => {
    await cluster.admin.createTopic('t', { policy: TWO_RANGES })
    const values = await writeRounds(cluster, 't', 1, 'a')
    const disks = servers.at(0).cores.map(({ disk }) => ({ disk, capacity: disk.capacityBytes }))
    for (const { disk } of disks) disk.capacityBytes = disk.usedBytes() + 2 ** 23
    values.push(...(await writeRounds(cluster, 't', 6, 'b')))
    assert.ok((await holders(servers, 't')).includes('1,2'))
    for (const { disk, capacity } of disks) disk.capacityBytes = capacity
    await untilHeldBy(servers, cluster, 't', '0,1,2')
    assert.deepEqual(await valuesOf(cluster.client, 't'), values)
  }))

test('a server that is replaced by one with fewer cores no longer counts [long]', () =>
  withServers([1, 3, 1], {}, async (servers, cluster) => {
    await cluster.admin.createTopic('t', { policy: TWO_RANGES })
    const values = await writeRounds(cluster, 't', 2)
    const server = servers.at(1)
    server.powerOff()
    const [lost = assert.fail()] = server.nodeIds
    server.cores.splice(1)
    server.first.wipe()
    const ms = await timed(cluster, () => servers.start())
    assert.ok(ms < 30_000, `the votes of the further cores have moved after ${ms} ms`)
    const { nodes } = server.first.broker.shards.stateMachineOf(0).state
    assert.equal(registeredServers(nodes, isCounted), 3)
    const advice = await cluster.until(
      'every core has an alert',
      async () => {
        const down = (await cluster.admin.listAlerts()).filter(({ name }) => name === 'BrokerDown')
        return down.length === 3 && down.map(({ message }) => message.split('run: ')[1])
      },
      90_000,
    )
    assert.deepEqual(
      [...new Set(advice)],
      [`eg-cli decommission-broker ${nodes.get(lost)?.number}`],
    )
    assert.deepEqual(await valuesOf(cluster.client, 't'), values)
  }))

test('a lone server that has lost a core takes writes again after a recovery [long]', () =>
  withServers([3], { settings: { metadataRecovery: true } }, async (servers, cluster) => {
    const server = servers.at(0)
    server.powerOff()
    server.cores.pop()
    server.start()
    await cluster.sleep(30_000)
    const { isNeeded, shards } = await cluster.admin.recoverMetadata(['b1/3'])
    assert.ok(isNeeded)
    // The first core still has the logs of the shards that it once gave to the lost one.
    assert.deepEqual(new Set(shards.map(({ source }) => source)), new Set(['outdated']))
    await cluster.admin.createTopic('t', { policy: TWO_RANGES })
    const values = await writeRounds(cluster, 't', 1)
    assert.deepEqual(await valuesOf(cluster.client, 't'), values)
  }))
