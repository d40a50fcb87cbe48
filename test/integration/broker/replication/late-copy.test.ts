// A replica that could not get its copy of a sealed segment for a long time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timed } from '../../../support/simulate.ts'
import {
  A,
  B,
  C,
  cutReplication,
  entriesAt,
  idsOf,
  placeOn,
  produce,
  segmentsIn,
  withReplicas,
} from './support.ts'

test('[I14] a replica copies its segment soon after a source returns, however long it has waited', () =>
  withReplicas({}, async (cluster) => {
    for (const other of [A, B]) cutReplication(cluster, C, other)
    placeOn(cluster, [A, B])
    await produce(cluster, A, 'first')
    assert.deepEqual(segmentsIn(cluster)[0]?.replicas, idsOf(cluster, [A, B, C]))
    await cluster.sleep(70_000)
    assert.equal(entriesAt(cluster, C, 1), 0)
    cluster.world.network.calm()
    const ms = await timed(cluster, () =>
      cluster.until('C has its copy', () => entriesAt(cluster, C, 1) === 1, 120_000),
    )
    assert.ok(ms < 5000, `it took ${ms} ms`)
  }))
