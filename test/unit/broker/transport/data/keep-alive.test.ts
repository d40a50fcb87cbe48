// Closing and reopening unused data links.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DataNet, type DataNode } from '../../../../support/broker/data-transport.ts'

/** Replicates one entry, closes the flow and waits for longer than the idle time. */
async function usedOnce(): Promise<[DataNet, DataNode, DataNode]> {
  const net = new DataNet(1)
  const a = await net.start('a')
  const b = await net.start('b')
  const sender = a.lead(b)
  sender.append(1)
  await net.run(40_000)
  assert.equal(await b.metric('connections'), 1, 'an open flow keeps the link')
  sender.close()
  a.senders.length = 0
  await net.run(33_000)
  return [net, a, b]
}

test('a data link without flows is closed, and a new channel reopens it unnoticed', async () => {
  const [net, a, b] = await usedOnce()
  assert.equal(await b.metric('connections'), 0)
  const sender = a.lead(b)
  sender.append(3)
  await net.until('the entries are acknowledged', () => sender.acked === 3, 100)
  assert.deepEqual(a.events, ['b out up 1'])
  assert.deepEqual(b.events, ['a in up 1', 'a in down 1', 'a in up 1'])
  assert.equal(await a.metric('dropped_messages_total'), 0)
  assert.deepEqual(
    [...a.log, ...b.log].filter((line) => !line.startsWith('debug')),
    ['info: connected to a broker'],
  )
})

test('a closed data link goes down when its peer is found dead, and is then dialled again', async () => {
  const [net, a, b] = await usedOnce()
  b.process.kill()
  const sender = a.lead(b)
  sender.append(1)
  await net.run(20)
  assert.deepEqual(a.events, ['b out up 1', 'b out down 1'])
  await net.start('b', { bootCount: 2 })
  await net.until('the entry is acknowledged', () => sender.acked === 1, 1000)
})
