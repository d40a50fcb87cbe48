// Every disk sync takes half a second. server/response-times.test.ts checks how long clients wait.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startRig } from './harness.ts'

const SENDS = 4

test('under 500 ms syncs, a group commit acknowledges many records and memory stays bounded', async (t) => {
  // Large files: a roll or a new WAL file is several syncs, one after another, and no group commit.
  const rig = await startRig(t, ['--wal-file-bytes=16MiB', '--default-segment-bytes=64MiB'])
  await rig.client.admin().createTopic('probe')
  rig.addWriters()
  await rig.more(2000, 20_000)
  const memoryBefore = await rig.memoryBytes()
  await rig.broker.fault({ kind: 'slow-syncs', ms: 500 })

  const before = rig.acknowledged
  const producer = rig.newClient().producer({ lingerMs: 0 })
  // Each waits for one or two group commits.
  for (let i = 0; i < SENDS; i++) await producer.send({ topic: 'probe', value: 'x' })
  if (rig.writers.failure !== undefined) throw rig.writers.failure
  const acknowledged = rig.acknowledged - before
  assert.ok(acknowledged > 25 * SENDS, `${acknowledged} acknowledged`)
  assert.equal(await rig.status('/healthz'), 200)
  const memory = (await rig.memoryBytes()) - memoryBefore
  assert.ok(memory < 128 * 1024 * 1024, `${memory} bytes more are in use`)

  await rig.broker.fault({ kind: 'slow-syncs', ms: 0 })
  await rig.more(2000, 20_000)
  await rig.verifyAll()
})
