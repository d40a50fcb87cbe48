// Brokers that are named as lost, but still run or come back.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost, CLIENT_PORT } from '../../../src/sim/settings.ts'
import { login } from '../../support/access.ts'
import { cutOff } from '../links.ts'
import { bringBack, lose, simulateZones, untilCaughtUp, writePairs } from './zones.ts'

const seed = (broker: number): string => `${brokerHost(broker)}:${CLIENT_PORT}`

test('brokers that answer the client are not given up, whether or not they are its seeds', () =>
  simulateZones({}, async (cluster) => {
    cutOff(cluster, brokerHost(0))
    await cluster.sleep(40_000)
    const lost = [1, 2].map((broker) => cluster.broker(broker).nodeId)
    for (const seeds of [[0, 1, 2].map(seed), [seed(0)]]) {
      const admin = cluster.connect({ seeds, credentials: login('admin') }).admin()
      for (const dryRun of [true, false])
        await assert.rejects(admin.recoverMetadata(lost, { dryRun }), {
          code: 'RECOVERY_REFUSED',
          message: /are running, although the survivors cannot reach them: .*\(b2\) at b2:2921/,
        })
    }
    cluster.world.network.calm()
    await writePairs(cluster, 't', 1)
  }))

function returnAsOldCluster(cluster: Cluster): void {
  for (const broker of [1, 2]) {
    const machine = cluster.machine(broker)
    // Tells the simulator that it may be refused.
    machine.restore(machine.disk.snapshot(), 0, 'at its loss')
    bringBack(cluster, broker, 'intact')
  }
}

test('a client of the recovered cluster does not write to lost brokers while the survivor is down', () =>
  simulateZones({ expectsFatal: true }, async (cluster) => {
    const { admin } = cluster
    await admin.createTopic('t', { policy: { partitions: 1, minInsyncReplicas: 1 } })
    const connect = () => cluster.connect({ credentials: login('admin') })
    const running = connect().producer({ deliveryTimeoutMs: 20_000 })
    const record = { topic: 't', value: 'v' }
    await running.send(record)
    const lost = await lose(cluster, 1, 2)
    await admin.recoverMetadata(lost)
    await cluster.sleep(60_000)
    const producers = [running, connect().producer({ deliveryTimeoutMs: 20_000 })]
    for (const producer of producers) await producer.send(record)

    cluster.machine(0).powerOff()
    returnAsOldCluster(cluster)
    await cluster.until(() => cluster.machine(1).ready && cluster.machine(2).ready)
    await Promise.all(
      producers.map((each) => assert.rejects(each.send(record), { code: 'TIMEOUT' })),
    )

    bringBack(cluster, 0, 'intact')
    await cluster.until(() => cluster.machine(1).refuses && cluster.machine(2).refuses)
    for (const producer of producers) assert.ok((await producer.send(record)).offset > 1e9)
  }))

test('a replacement stops the lost brokers, although it has restarted without a quorum', () =>
  simulateZones({ expectsFatal: true }, async (cluster) => {
    await cluster.admin.recoverMetadata(await lose(cluster, 1, 2))
    await cluster.start(3)
    await untilCaughtUp(cluster)
    for (const broker of [0, 3]) cluster.machine(broker).powerOff()
    bringBack(cluster, 3, 'intact')
    returnAsOldCluster(cluster)
    await cluster.until(() => cluster.machine(1).refuses && cluster.machine(2).refuses)
  }))
