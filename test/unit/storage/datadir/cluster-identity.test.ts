import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterIdentity } from '../../../../src/model/cluster/swim.ts'
import { clusterId } from '../../../../src/model/ids.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { type DataDir, openDataDir } from '../../../../src/storage/datadir/data-dir.ts'
import { seededRandom } from '../../../support/storage/ports.ts'
import { CUT, untilCrash } from '../../../support/storage/until-crash.ts'

const CLUSTER: ClusterIdentity = { id: clusterId('c'.repeat(32)), foundedMs: 1234, shards: 64 }

function open(disk: Disk): Promise<DataDir> {
  return openDataDir({
    disk,
    random: seededRandom(1),
    displayName: 'east-1',
    journalDir: 'journal',
  })
}

for (const founder of [true, false]) {
  const how = founder ? 'founded' : 'joined'
  test(`a data directory has no cluster until one is ${how}, and then cannot change it`, async () => {
    const disk = simDisk().mount()
    const first = await open(disk)
    assert.equal(first.cluster, undefined)
    await first.close()
    const second = await open(disk)
    assert.equal(second.cluster, undefined)
    const cluster = { ...CLUSTER, founder }
    await second.saveCluster(cluster)
    await assert.rejects(second.saveCluster({ ...cluster, shards: 8 }), /one cluster/)
    for (const dir of [second, await reopened(second, disk)]) assert.deepEqual(dir.cluster, cluster)
  })
}

async function reopened(dir: DataDir, disk: Disk): Promise<DataDir> {
  await dir.close()
  return open(disk)
}

test('saving the cluster identity is atomic under a crash at any disk operation', async () => {
  let wasWritten = 0
  for (let operation = 1; ; operation++) {
    const sim = simDisk({ seed: operation })
    const dir = await open(sim.mount())
    const at = sim.operations + operation
    const ended = await untilCrash(sim, at, CUT, () =>
      dir.saveCluster({ ...CLUSTER, founder: true }).then(() => true),
    )
    const again = await open(sim.mount())
    if (again.cluster !== undefined) {
      wasWritten++
      assert.deepEqual(again.cluster, { ...CLUSTER, founder: true })
    } else assert.equal(ended, undefined)
    if (ended === true) break
  }
  assert.ok(wasWritten > 0)
})

test('the latest peer addresses are kept across restarts and written only when they change', async () => {
  const sim = simDisk()
  const first = await open(sim.mount())
  assert.deepEqual(first.peers, [])
  const [a, b] = [
    { host: '::1', port: 2922 },
    { host: 'b', port: 2932 },
  ]
  await first.savePeers([a])
  await first.savePeers([a, b])
  const { operations } = sim
  await first.savePeers([b, a])
  assert.equal(sim.operations, operations)
  const again = await reopened(first, sim.mount())
  assert.deepEqual(again.peers, [a, b])
  await again.savePeers([])
  assert.deepEqual((await reopened(again, sim.mount())).peers, [])
})

test('peer addresses that could not be saved on a full disk are saved when next reported', async () => {
  const sim = simDisk()
  const first = await open(sim.mount())
  const peers = [{ host: 'b', port: 2932 }]
  const room = sim.fail({ operation: 'write', path: 'node.json', fault: 'full' })
  await assert.rejects(first.savePeers(peers))
  room()
  await first.savePeers(peers)
  assert.deepEqual((await reopened(first, sim.mount())).peers, peers)
})
