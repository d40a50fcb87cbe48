// Roll timing on the leader of a range.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { A, Rig } from '../replication/rig.ts'

test('after a cancelled roll, a full segment accepts more batches before the roll is retried', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  rig.placement = []
  const attempts = (): number => new Set(rig.given.map(({ attempt }) => attempt)).size
  await Promise.all([rig.produce(A, '0'), rig.produce(A, '1')])
  await rig.until('it gives an end', () => attempts() === 1)
  const { topicId, range, segment } = rig.key
  await rig.metadata.propose({ kind: 'CancelEnd', topicId, range, segment, attempt: 0 })
  for (let i = 2; i < 10; i++) assert.equal((await rig.produce(A, `${i}`)).offset, i)
  assert.equal(attempts(), 1)
  await rig.until('it gives another', () => {
    void rig.produce(A, 'more')
    return attempts() === 2
  })
})
