// The errors that clients get when the metadata has lost its majority.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Admin } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'

/** The time-outs of a real broker. */
const SETUP: TestSetup = {
  warmUpMs: 10_000,
  settings: {
    metadataShards: 8,
    metadataTiming: { electionTimeoutMs: 1000, heartbeatMs: 200, timeoutMs: 4000 },
  },
}
/** The time-out of eg-cli. */
const CALL = { timeoutMs: 5000 }

async function failureOf(call: Promise<unknown>): Promise<EastGuardError> {
  const error = await call.then(
    () => undefined,
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof EastGuardError, `the call ended with ${error}`)
  return error
}

function adminOf(cluster: Cluster, brokers: readonly number[]): Admin {
  return cluster.connect({ seeds: brokers.map((broker) => cluster.machine(broker).host) }).admin()
}

function killMajority(cluster: Cluster): void {
  cluster.kill(1)
  cluster.kill(2)
}

for (const fault of ['killed', 'powered off'] as const) {
  test(`admin calls fail with METADATA_UNAVAILABLE once the majority is ${fault}`, () =>
    simulate(SETUP, async (cluster) => {
      await cluster.admin.createTopic('t')
      const { nodeId } = cluster.broker(2)
      if (fault === 'killed') killMajority(cluster)
      else for (const broker of [1, 2]) cluster.machine(broker).powerOff()
      await cluster.sleep(7000)
      const calls: readonly ((admin: Admin) => Promise<unknown>)[] = [
        ...Array.from('abcdefgh', (name) => (admin: Admin) => admin.createTopic(name, CALL)),
        (admin) => admin.deleteTopic('t', CALL),
        (admin) => admin.alterTopic('t', { retentionMs: 1000 }, CALL),
        (admin) => admin.addPartitions('t', 64, CALL),
        (admin) => admin.describeTopic('t', CALL),
        (admin) => admin.setBrokerRole(nodeId, 'draining', CALL),
      ]
      for (const seeds of [[0], [0, 1, 2], [1, 2, 0]]) {
        const errors = await Promise.all(
          calls.map((call) => failureOf(call(adminOf(cluster, seeds)))),
        )
        for (const { code, message } of errors) assert.equal(code, 'METADATA_UNAVAILABLE', message)
      }
    }))
}
