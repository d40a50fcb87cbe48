// Data links over real sockets.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DataTransport } from '../../../../../src/broker/transport/data/data-transport.ts'
import { DATA_SETTINGS } from '../../../../../src/broker/transport/data/settings.ts'
import type { DataReceiver } from '../../../../../src/broker/transport/data/types.ts'
import type { NodeId } from '../../../../../src/model/ids.ts'
import { segmentRefOf } from '../../../../../src/model/segment/key.ts'
import type { Address } from '../../../../../src/ports/streams.ts'
import { appendFrame } from '../../../../../src/wire/data/codec.ts'
import { encodeEntries } from '../../../../../src/wire/data/entries.ts'
import { idOf, tcpParts } from '../../../../support/broker/control-transport.ts'
import { keyOf } from '../../../../support/broker/data-transport.ts'
import { deferred } from '../../../../support/time.ts'
import { entryOf } from '../../../../support/wire/data-arbitraries.ts'

function peersOf(
  name: string,
  addresses: ReadonlyMap<NodeId, Address>,
  receive: DataReceiver,
): DataTransport {
  return new DataTransport({ ...tcpParts(name, addresses), receive, settings: DATA_SETTINGS })
}

test('data links carry small and large entries and their responses over sockets, and close on request', async () => {
  const addresses = new Map<NodeId, Address>()
  const sizes = Array.from({ length: 200 }, (_, i) => (i % 50 === 49 ? 3_000_000 : i * 97))
  const [allAcked, done] = deferred()
  const a = peersOf('a', addresses, (_from, _boot, message) => {
    assert.ok(message.kind === 'acks')
    if (message.of[0]?.end === sizes.length) done()
  })
  let next = 0
  const b = peersOf('b', addresses, (from, _boot, message) => {
    assert.ok(message.kind === 'append')
    for (const { entryNumber, batch } of message.entries) {
      assert.equal(entryNumber, next)
      assert.ok(Buffer.from(batch).equals(entryOf(next, sizes[next] as number).batch))
      next++
    }
    assert.ok(b.send(from, { kind: 'acks', of: [{ channel: message.channel, end: next }] }))
  })
  for (const [name, peers] of [
    ['a', a],
    ['b', b],
  ] as const) {
    const { address } = await peers.listen({ host: '127.0.0.1', port: 0 })
    addresses.set(idOf(name), address)
  }
  let given = 0
  const flow = a.flow(idOf('b'), {
    direction: 'out',
    bulk: false,
    fill: () => {
      if (given === sizes.length) return []
      const entries = encodeEntries(segmentRefOf(keyOf(1)), [
        entryOf(given, sizes[given] as number),
      ])
      given++
      return appendFrame({ channel: 9, highWatermark: 0 }, entries)
    },
  })
  flow.ready()
  await allAcked
  await Promise.all([a.stop(), b.stop()])
  assert.equal(a.send(idOf('b'), { kind: 'watermarks', of: [] }), false)
})
