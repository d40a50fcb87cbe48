// Peer addresses are persisted for the next start.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../src/base/address.ts'
import { Scope } from '../../../src/base/scope.ts'
import { DiskError, type DiskFault } from '../../../src/ports/disk.ts'
import { PeerAddressStore } from '../../../src/server/startup/peer-address-store.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { manualClock, settle } from '../../support/storage/ports.ts'

const [A, B, C] = ['a', 'b', 'c'].map((host) => ({ host, port: 2922 })) as [
  Address,
  Address,
  Address,
]

function kept(before: readonly Address[]) {
  const clock = manualClock()
  const log = simLog()
  const told: (readonly Address[])[] = []
  const world = {
    clock,
    log,
    /** What was asked to be written. */
    told,
    fault: undefined as DiskFault | undefined,
    failed: [] as Error[],
    known: [] as { cluster: Address; state: 'alive' | 'left' }[],
  }
  const dataDir = {
    peers: before,
    savePeers: async (peers: readonly Address[]) => {
      told.push(peers)
      if (world.fault !== undefined) throw new DiskError(world.fault, 'node.json', 'not written')
    },
  }
  const scope = new Scope(clock)
  return {
    ...world,
    scope,
    world,
    peers: new PeerAddressStore({
      scope,
      log,
      dataDir,
      known: () => world.known,
      onFailed: (error) => world.failed.push(error),
    }),
  }
}

test('addresses of live and not yet seen peers are kept; those of peers that left are dropped', () => {
  const { peers, world, told } = kept([A, B])
  world.known = [
    { cluster: B, state: 'left' },
    { cluster: C, state: 'alive' },
  ]
  peers.onPeersChanged()
  assert.deepEqual(told, [[C, A]])
})

test('saving peer addresses is retried after a full disk, even without further changes', async () => {
  const { peers, world, told, clock, log } = kept([])
  world.known = [{ cluster: A, state: 'alive' }]
  world.fault = 'full'
  peers.onPeersChanged()
  await settle()
  assert.equal(log.lines.length, 1)
  world.fault = undefined
  clock.advance(60_000)
  await settle()
  assert.deepEqual(told, [[A], [A]])
  assert.deepEqual(world.failed, [])
  clock.advance(600_000)
  assert.equal(told.length, 2)
})

test('an I/O error while saving peer addresses is fatal and is not retried', async () => {
  const { peers, world, told, clock } = kept([])
  world.fault = 'io'
  peers.onPeersChanged()
  await settle()
  assert.equal(world.failed.length, 1)
  clock.advance(600_000)
  assert.equal(told.length, 1)
})

test('saving peer addresses is not retried after the broker stops', async () => {
  const { scope, peers, world, told, clock } = kept([])
  world.fault = 'full'
  peers.onPeersChanged()
  await settle()
  await scope.stop()
  clock.advance(600_000)
  assert.equal(told.length, 1)
})
