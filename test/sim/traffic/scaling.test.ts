// Counts the work per creation and per roll at two cluster sizes. Counts are for the whole
// cluster, so one that stays the same is halved per broker when the brokers double.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { LocalReplicas } from '../../../src/broker/control/local-replicas.ts'
import { Placer } from '../../../src/broker/coordinator/placement/placer.ts'
import { ShardCopies } from '../../../src/broker/metadata/shards/shard-copies.ts'
import { type Costs, measureScaling } from './scaling.ts'

/** Also counts the passes over all shards, which take as long in a cluster of any size. */
async function measure(t: TestContext, brokers: number): ReturnType<typeof measureScaling> {
  const copies = t.mock.method(ShardCopies.prototype, 'tick').mock
  const placer = t.mock.method(Placer.prototype, 'tick').mock
  const led = t.mock.method(LocalReplicas.prototype, 'ledShards').mock
  const costs = await measureScaling(brokers, {
    'shard ticks': () => copies.callCount(),
    'coordinator checks': () => placer.callCount(),
    'lease scans': () => led.calls.filter((call) => call.arguments.length === 0).length,
  })
  t.mock.reset()
  return costs
}

function assertAtMost(what: string, costs: Costs, limits: Readonly<Record<string, number>>): void {
  for (const [kind, limit] of Object.entries(limits)) {
    const count = costs.get(kind) ?? Number.NaN
    assert.ok(count <= limit, `${what}: ${count} ${kind}; the limit is ${limit}`)
  }
}

const SCANS = { 'shard ticks': 0.1, 'coordinator checks': 0.15, 'lease scans': 0.5 }

for (const [brokers, creationWrites, rollWrites] of [
  [5, 24, 25],
  [10, 33, 30],
] as const) {
  test(`a creation or a roll on ${brokers} brokers takes few socket writes and no pass over all shards [long]`, async (t) => {
    const { creation, roll } = await measure(t, brokers)
    assertAtMost('a creation', creation, { writes: creationWrites, ...SCANS })
    assertAtMost('a roll', roll, { writes: rollWrites, ...SCANS })
  })
}
