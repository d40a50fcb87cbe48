import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

test('a broker named broker-N gets the number N if it is free, and keeps its number when renamed', () =>
  simulate(unsecured(0), async (cluster) => {
    const names = ['broker-1', 'broker-3', 'broker-2', 'broker-2', 'ip-10-0-0-9']
    for (const [i, displayName] of names.entries())
      await cluster.start(i, { settings: { displayName } })
    await cluster.start(1, { settings: { displayName: 'broker-8' } })
    await cluster.sleep(5000)
    const { brokers } = await cluster.connect().admin().describeCluster()
    const numbers = new Map(brokers.map(({ nodeId, nodeNumber }) => [nodeId, nodeNumber]))
    assert.deepEqual(
      cluster.brokers.map(({ nodeId }) => numbers.get(nodeId)),
      [1, 3, 2, 4, 5],
    )
  }))
