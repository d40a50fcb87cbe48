// Cleanup of staged and copied data that is no longer needed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { storeSnapshot } from '../../../../src/broker/staging/stager.ts'
import { A, B, C, Rig } from './rig.ts'

test('a staged snapshot is discarded if its segment opens under another token during the write', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, '0')
  rig.placement = [A, B]
  const { broker, store } = rig.node(C)
  const context = broker['context']
  const key = { ...rig.key, segment: 2 }
  const tail = rig.node(A).store.find(rig.key)?.readEntries(0, 1024) ?? []
  let written = (): void => {}
  const stage = store.stageSnapshot.bind(store)
  store.stageSnapshot = async (...of) => {
    await new Promise<void>((resolve) => {
      written = resolve
    })
    await stage(...of)
  }
  const pack = { key, token: 'in vain', state: new Uint8Array(3), tailFrom: 0, tail }
  const stored = storeSnapshot(context, pack)
  rig.node(A).replicas.requestRoll(rig.key, 0, 'policy')
  await rig.until('the successor is open', () => rig.segments().length === 2)
  written()
  await stored
  await rig.until('nothing is left', async () => {
    const { states, tails } = await store.staged()
    return states.length + tails.length === 0
  })
  assert.equal(context.staged.has(key, 'in vain'), false)
})
