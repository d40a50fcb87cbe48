// Forced ends of an open segment whose file has a corrupt block on every replica.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasCode } from '../../../../src/base/has-code.ts'
import { requestContext } from '../../../../src/broker/api.ts'
import { FORCE_END_DRY_RUN, type ForceEndResponse } from '../../../../src/model/cluster/admin.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import {
  A,
  B,
  brokerAt,
  C,
  idsOf,
  keyOf,
  pauseRolls,
  produce,
  segmentsIn,
  storeAt,
  untilReadable,
  untilSegments,
  withReplicas,
} from './support.ts'

const ENTRIES = 6

/** Corrupts the entry with the number `corrupt[i]` on broker i. */
async function writeAndCorrupt(cluster: Cluster, corrupt: readonly number[]): Promise<void> {
  for (let i = 0; i < ENTRIES; i++) {
    await produce(cluster, A, `entry ${i}`)
    // Damage costs a whole block, so each entry gets its own.
    for (const at of corrupt.keys()) {
      await untilReadable(cluster, at, i + 1)
      await storeAt(cluster, at).flush()
    }
  }
  for (const [at, entry] of corrupt.entries()) {
    const { disk } = cluster.machine(at)
    const path = disk.paths().findLast((each) => each.endsWith('.log')) ?? assert.fail()
    disk.flipBit(path, Buffer.from(disk.bytesOf(path)).indexOf(`entry ${entry}`), 0)
  }
}

async function restartAll(cluster: Cluster): Promise<void> {
  pauseRolls(cluster)
  for (const at of [A, C, B]) await cluster.stop(at)
  await Promise.all([A, B, C].map((at) => cluster.start(at)))
}

function forceEnd(cluster: Cluster, end: number): Promise<ForceEndResponse> {
  const request = { topic: 't', range: 0, segment: keyOf(cluster).segment, end }
  return brokerAt(cluster, B).api.cluster.forceEnd(requestContext(), request)
}

/** The entries that each broker is said to have, once all have answered. */
async function previewedEnds(cluster: Cluster, brokers: readonly number[]) {
  let answers: ForceEndResponse['answers'] = []
  await cluster.until('the range is stuck', async () => {
    try {
      answers = (await forceEnd(cluster, FORCE_END_DRY_RUN)).answers
    } catch (error) {
      if (!hasCode(error, 'END_NOT_FORCED') && !hasCode(error, 'METADATA_UNAVAILABLE')) throw error
    }
    return answers.length === brokers.length
  })
  return idsOf(cluster, brokers).map((id) => answers.find(({ node }) => node === id)?.end)
}

async function forceAndRead(cluster: Cluster, brokers: readonly number[], end: number) {
  const count = segmentsIn(cluster).length
  await forceEnd(cluster, end)
  await untilSegments(cluster, count + 1)
  assert.equal(segmentsIn(cluster).at(-2)?.endEntry, end)
  await cluster.until('the copies agree', () => segmentsIn(cluster).at(-2)?.digest !== '')
  for (const at of brokers) {
    await untilReadable(cluster, at, end)
    const quarantined = cluster
      .machine(at)
      .disk.paths()
      .filter((path) => path.includes('quarantine/'))
    assert.equal(quarantined.length, 1, 'the lost entries are kept in a file')
  }
}

for (const [corrupt, end] of [
  [[3, 3, 3], 3],
  [[1, 2, 4], 4],
  [[3, 3, 3], 2],
  [[0, 0, 0], 0],
] as const) {
  test(`if entries ${corrupt.join(', ')} are corrupt, a forced end keeps ${end} on every replica`, () =>
    withReplicas({}, async (cluster) => {
      await writeAndCorrupt(cluster, corrupt)
      await restartAll(cluster)
      assert.deepEqual(await previewedEnds(cluster, [A, B, C]), corrupt)
      await forceAndRead(cluster, [A, B, C], end)
    }))
}
