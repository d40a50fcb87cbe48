// The progress of `run` in backups and restores.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { repeating } from '../../support/repeating.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled } from '../groups/support.ts'
import { withStore } from './support.ts'

/** The topic has ten records, and the progress reaches beyond them. */
async function backUpAndDelete(c: Cluster): Promise<void> {
  await createFilled(c, 't', 1, 10)
  const owner = await claimAll(c.client, 't', 'g', 50)
  const keys = [
    { id: 1, offset: 3, lastOffset: 15 },
    { id: 2, offset: 10, lastOffset: 10 },
  ]
  const head = { epoch: 50, sequence: 9, position: 20, suspectsEnd: 12, appliedRequest: 70, keys }
  await owner.commit(
    3,
    waitingAt([3, 10], head, () => ({ lastOffset: 11 })),
  )
  await owner.retry(3)
  await c.admin.backup()
  await c.admin.deleteTopic('t')
}

test('restored progress is cut at the restored end, and its epoch and request ids start again', () =>
  simulate(withStore(), async (c) => {
    await backUpAndDelete(c)
    assert.deepEqual((await c.admin.restore({ topic: 't' })).warnings, [])
    const keys = [{ id: 1, offset: 3, lastOffset: 9 }]
    const head = { epoch: 0, sequence: 0, position: 10, suspectsEnd: 10, isReleased: true, keys }
    const progress = waitingAt([3], head, () => ({ lastOffset: 9 }))
    assert.deepEqual(await (await claimAll(c.client)).fetch(), [{ progress, requests: [] }])
  }))

test('a restore warns of damaged progress, and restores the offsets without it [long]', () =>
  simulate(withStore(), async (c) => {
    await backUpAndDelete(c)
    c.store.corrupt(c.store.keys().find((key) => key.endsWith('.progress')) ?? '', 40)
    assert.match((await c.admin.restore()).warnings.join(), /their progress cannot be read/)
    const owner = await claimAll(c.client)
    assert.deepEqual([owner.claimed, (await owner.fetch())?.[0]?.progress], [[3], undefined])
  }))

test('a record counts as finished in a backup only if the backup has its output [long]', () =>
  simulate(withStore(), async (c) => {
    await createFilled(c, 't', 1, 5000)
    await createFilled(c, 'out', 1)
    const owner = await claimAll(c.client)
    const producer = c.client.producer()
    const stop = repeating(async (sequence) => {
      await producer.send({ topic: 'out', value: 'v' })
      await owner.commit(0, waitingAt([], { sequence, position: sequence + 1 }))
    })
    await c.sleep(500)
    await c.admin.backup()
    await stop()
    for (const topic of ['t', 'out']) await c.admin.deleteTopic(topic)
    await c.admin.restore()
    const position = (await (await claimAll(c.client)).fetch())?.[0]?.progress?.position ?? 0
    const outputs = (await c.admin.listOffsets('out', 'latest'))[0]?.offset ?? 0
    assert.ok(position > 0 && position <= outputs, `${position} finished, ${outputs} outputs`)
  }))
