// Control links over real sockets.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControlTransport } from '../../../../../src/broker/transport/control/control-transport.ts'
import { CONTROL_TRANSPORT_SETTINGS } from '../../../../../src/broker/transport/control/settings.ts'
import type { NodeId } from '../../../../../src/model/ids.ts'
import type { Address } from '../../../../../src/ports/streams.ts'
import type { PeerMessage } from '../../../../../src/wire/peer/shards.ts'
import { idOf, numbered, tcpParts } from '../../../../support/broker/control-transport.ts'
import { deferred } from '../../../../support/time.ts'

function peersOf(
  name: string,
  addresses: ReadonlyMap<NodeId, Address>,
  receive: (messages: readonly PeerMessage[]) => void,
  onConnected: () => void = () => {},
): ControlTransport {
  return new ControlTransport({
    ...tcpParts(name, addresses),
    receive: (_from, messages) => receive(messages),
    onLinkChanged: (_node, _direction, up) => up && onConnected(),
    settings: CONTROL_TRANSPORT_SETTINGS,
  })
}

test('control links carry small and large frames both ways over sockets, and close on request', async () => {
  const addresses = new Map<NodeId, Address>()
  const sizes = Array.from({ length: 300 }, (_, i) => (i % 50 === 49 ? 900_000 : i * 7))
  const got: number[] = []
  const [answer, answered] = deferred()
  const [up, connected] = deferred()
  const a = peersOf('a', addresses, () => answered(), connected)
  const b = peersOf('b', addresses, (messages) => {
    for (const message of messages) {
      assert.deepEqual(message, numbered(got.length, sizes[got.length]))
      got.push(got.length)
    }
    if (got.length === sizes.length) b.send(idOf('a'), [numbered(0)])
  })
  for (const [name, peers] of [
    ['a', a],
    ['b', b],
  ] as const) {
    const { address } = await peers.listen({ host: '127.0.0.1', port: 0 })
    addresses.set(idOf(name), address)
  }
  assert.ok(a.send(idOf('b'), [numbered(0, sizes[0])]))
  await up
  for (const [number, size] of sizes.entries()) {
    if (number > 0) assert.ok(a.send(idOf('b'), [numbered(number, size)]))
  }
  await answer
  await Promise.all([a.stop(), b.stop()])
  assert.deepEqual([a.isConnected(idOf('b')), b.isConnected(idOf('a'))], [false, false])
})
