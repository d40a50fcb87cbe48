// The calls that a large cluster needs to learn the addresses of its named listeners.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import type { PeerInfo } from '../../../../src/broker/common/options.ts'
import {
  type DirectoryDeps,
  ListenerDirectory,
} from '../../../../src/broker/service/listener-directory.ts'
import { nodeId } from '../../../../src/model/ids.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { driven } from '../../../support/virtual-time.ts'

const BROKERS = 200

test('brokers that start one after another need one call per pair, and none afterwards', async () => {
  const clock = new SimClock()
  const nodes = Array.from({ length: BROKERS }, (_, i) => nodeId(i.toString(16).padStart(32, '0')))
  const started: PeerInfo[] = []
  const handlers = new Map<string, (request: unknown) => unknown>()
  const directories: ListenerDirectory[] = []
  let callCount = 0
  await driven(clock, async () => {
    for (const node of nodes) {
      const calls = {
        register: (_: unknown, handler: (request: unknown) => unknown) =>
          handlers.set(node, handler),
        async call(to: string, _: unknown, request: unknown) {
          callCount++
          return handlers.get(to)?.(request)
        },
      } as unknown as DirectoryDeps['calls']
      const others = () => started.filter((peer) => peer.nodeId !== node)
      const directory = new ListenerDirectory(
        {
          scope: new Scope(clock),
          log: simLog(),
          calls,
          options: { nodeId: node, boot: 1, others },
        },
        [{ protocol: 'kafka', name: 'out', host: node, port: 9094 }],
      )
      directories.push(directory)
      started.push({ nodeId: node, boot: 1, state: 'alive' } as PeerInfo)
      await directory.start()
    }
    await new Promise<void>((resolve) => clock.after(5000, resolve))
  })
  assert.equal(callCount, (BROKERS * (BROKERS - 1)) / 2)
  for (const directory of directories)
    assert.deepEqual(
      nodes.map((node) => directory.addressOf(node, 'kafka', 'out')?.host),
      nodes,
    )
})
