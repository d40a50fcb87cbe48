// Heartbeats and commits while producers send more than the broker can flush.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import { numbers } from '../../support/groups/records.ts'
import { type GroupRig, withGroups } from './support.ts'

const KIB = 1024
const LIMITS = {
  cacheBytes: 2048 * KIB,
  unflushedBytesMax: 1024 * KIB,
  connectionBytesMax: 1024 * KIB,
}

/** Writes to segment files wait for `until`. The WAL is not affected. */
function stallingFlushes(disk: Disk, until: () => Promise<void> | undefined): Disk {
  const open: Disk['open'] = async (path, options) => {
    if (path.endsWith('.log')) await until()
    return disk.open(path, options)
  }
  return new Proxy(disk, {
    get: (_, name: keyof Disk) => (name === 'open' ? open : disk[name].bind(disk)),
  })
}

async function commitThroughOverload(rig: GroupRig, producers: readonly Client[]): Promise<void> {
  let stall: Promise<void> | undefined
  await rig.startBroker((disk) => stallingFlushes(disk, () => stall), LIMITS)
  await rig.create('t', 1)
  await rig.client.admin().createTopic('flood', { policy: { partitions: 200 } })
  const revoked: string[] = []
  const consumer = rig.client.consumer({
    group: 'g',
    topic: 't',
    autoCommit: false,
    onRevoked: (_, reason) => void revoked.push(reason),
  })
  void consumer.run({ eachBatch: () => {} })
  await rig.until(() => consumer.assignment().length === 1, 5000)

  stall = rig.pause(15_000)
  let stored = 0
  // The small records use up the space that the large ones leave.
  const sends = producers.flatMap((client) => {
    const producer = client.producer({ maxBatchRecords: 1 })
    return numbers(600).map(async (n) => {
      const value = new Uint8Array(n % 2 === 0 ? 16 * KIB : 1)
      await producer.send({ topic: 'flood', partition: n % 200, value })
      stored++
    })
  })
  for (let offset = 1; offset <= 10; offset++) {
    await rig.pause(1000)
    const startMs = rig.world.clock.monotonic()
    await consumer.commit([{ topic: 't', partition: 0, offset }])
    assert.ok(rig.world.clock.monotonic() - startMs < 200, `commit ${offset} did not wait`)
  }
  assert.ok(stored < sends.length / 2, 'the producers were held up')
  assert.deepEqual(revoked, [])
  await Promise.all(sends)
  await consumer.close()
}

test('a member keeps its partitions and commits while other clients overload the broker', () =>
  withGroups((rig) =>
    commitThroughOverload(
      rig,
      numbers(3).map((n) => rig.connect(rig.world.process(`producer${n}`))),
    ),
  ))

test("a member keeps its partitions and commits while its own client's producer is held up", () =>
  withGroups((rig) => commitThroughOverload(rig, [rig.client])))

test('a member that also produces keeps working if its second connection is refused', () =>
  withGroups(async (rig) => {
    await rig.startBroker(undefined, { connectionsMax: 1 })
    await rig.create('t', 1, 1)
    const consumer = rig.client.consumer({ group: 'g', topic: 't', autoCommit: false })
    void consumer.run({ eachBatch: () => {} })
    await rig.until(() => consumer.assignment().length === 1, 5000)
    for (let offset = 1; offset <= 15; offset++) {
      await rig.write('t', 1, 1)
      await consumer.commit([{ topic: 't', partition: 0, offset }])
      await rig.pause(1000)
    }
    assert.equal(consumer.assignment().length, 1)
    await consumer.close()
  }))
