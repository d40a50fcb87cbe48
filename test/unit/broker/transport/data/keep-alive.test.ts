// Closing and reopening unused data links.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Streams } from '../../../../../src/ports/streams.ts'
import { DATA_MAGIC } from '../../../../../src/wire/data/frame.ts'
import { FRAME, openFrame, peekKind } from '../../../../../src/wire/peer/frame.ts'
import { readWelcome, welcomeFrame } from '../../../../../src/wire/peer/hello.ts'
import { DataNet, type DataNode } from '../../../../support/broker/data-transport.ts'

type Options = Parameters<DataNet['start']>[1]

/** Replicates one entry, closes the flow and waits for longer than the idle time. */
async function usedOnce(options: Options = {}): Promise<[DataNet, DataNode, DataNode]> {
  const net = new DataNet(1)
  const a = await net.start('a')
  const b = await net.start('b', options)
  const sender = a.lead(b)
  sender.append(1)
  await net.run(40_000)
  assert.equal(await b.metric('connections'), 1, 'an open flow keeps the link')
  sender.close()
  a.senders.length = 0
  await net.run(33_000)
  return [net, a, b]
}

/** Removes the peer version from welcomes, as release 0.1.0 has none. */
function released(real: Streams): Streams {
  const strip = (frame: Uint8Array): Uint8Array => {
    if (peekKind(frame) !== FRAME.WELCOME) return frame
    const { peerVersion: _, ...welcome } = readWelcome(
      openFrame(frame.subarray(4)).body,
      DATA_MAGIC,
    )
    return welcomeFrame(welcome, DATA_MAGIC)
  }
  return {
    connect: (to, options) => real.connect(to, options),
    listen: (address, accept) =>
      real.listen(address, (connection) => {
        const write = connection.write.bind(connection)
        connection.write = (buffers) => write(buffers.map(strip))
        accept(connection)
      }),
  }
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

test('an unused data link to a released broker stays open', async () => {
  const [, , b] = await usedOnce({ streams: released })
  assert.deepEqual(b.events, ['a in up 1'])
})
