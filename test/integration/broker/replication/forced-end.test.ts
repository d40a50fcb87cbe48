// How an open segment ends if its replicas' files are damaged.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasCode } from '../../../../src/base/has-code.ts'
import { requestContext } from '../../../../src/broker/api.ts'
import { FORCE_END_DRY_RUN, type ForceEndResponse } from '../../../../src/model/cluster/admin.ts'
import { OFFSET_GAP } from '../../../../src/model/segment/lost.ts'
import { DiskError } from '../../../../src/ports/disk.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { holdWal, replaceMethod } from '../../../support/broker/faults.ts'
import { atLevel } from '../../../support/setups.ts'
import { deferred } from '../../../support/time.ts'
import {
  A,
  B,
  brokerAt,
  C,
  cutReplication,
  idsOf,
  keyOf,
  pauseRolls,
  placeOn,
  produce,
  read,
  segmentsIn,
  storeAt,
  untilReadable,
  withReplicas,
} from './support.ts'

const ENTRIES = 6

/** Corrupts the entry with the number `corrupt[i]` on broker i, or the header of its block. */
async function writeAndCorrupt(
  cluster: Cluster,
  corrupt: readonly number[],
  part: 'entry' | 'header' = 'entry',
): Promise<void> {
  const blockStarts: number[] = []
  for (let i = 0; i < ENTRIES; i++) {
    blockStarts.push(storeAt(cluster, A).find(keyOf(cluster))?.verifier.fileBytes ?? 0)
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
    const position =
      part === 'header'
        ? (blockStarts[entry] ?? assert.fail()) + 9
        : Buffer.from(disk.bytesOf(path)).indexOf(`entry ${entry}`)
    disk.flipBit(path, position, 0)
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
  const { segment } = keyOf(cluster)
  await forceEnd(cluster, end)
  await cluster.until('the segment has ended', () => segmentsIn(cluster).length > count)
  const sealed = () => segmentsIn(cluster).find((other) => other.segment === segment)
  assert.equal(sealed()?.endEntry, end)
  assert.deepEqual(segmentsIn(cluster).at(-1)?.firstOffsets, [end + OFFSET_GAP, OFFSET_GAP])
  await cluster.until('the copies agree', () => sealed()?.digest !== '')
  for (const at of brokers) {
    if (end > 0) await untilReadable(cluster, at, end)
    else await cluster.sleep(1000)
    assert.equal(await read(cluster, at, end), 'RECORDS_LOST')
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

test('below feature level 6, where offsets would be used twice, force-end is refused', () =>
  withReplicas(
    {},
    async (cluster) => {
      await writeAndCorrupt(cluster, [3, 3, 3])
      await restartAll(cluster)
      assert.deepEqual(await previewedEnds(cluster, [A, B, C]), [3, 3, 3])
      await assert.rejects(forceEnd(cluster, 3), { code: 'UNSUPPORTED_VERSION' })
    },
    atLevel(5),
  ))

for (const hasIndex of [true, false]) {
  test(`a forced end keeps the blocks before a corrupt header, with ${hasIndex ? 'a valid' : 'a corrupt'} index`, () =>
    withReplicas({}, async (cluster) => {
      await writeAndCorrupt(cluster, [3, 3, 3], 'header')
      for (const { disk } of hasIndex ? [] : cluster.machines)
        disk.flipBit(
          disk.paths().findLast((path) => path.endsWith('.index')) ?? assert.fail(),
          9,
          0,
        )
      await restartAll(cluster)
      assert.deepEqual(await previewedEnds(cluster, [A, B, C]), [3, 3, 3])
      await forceAndRead(cluster, [A, B, C], 3)
    }))
}

test('a forced end does not keep entries that are intact only in the cache', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await writeAndCorrupt(cluster, [3, 3, 3])
    const { verifier } = storeAt(cluster, B).find(keyOf(cluster)) ?? assert.fail()
    await verifier.verify(() => Promise.resolve())
    verifier.markDamaged()
    for (const at of [A, C]) cluster.kill(at)
    placeOn(cluster, [B])
    assert.deepEqual(await previewedEnds(cluster, [B]), [3])
    await forceEnd(cluster, 3)
    await untilReadable(cluster, B, 3)
  }))

/** Lets the broker load the range. Later reads of its file wait until the returned function is called. */
async function holdReads(cluster: Cluster, at: number): Promise<() => void> {
  await brokerAt(cluster, at).replicas.fence(keyOf(cluster))
  const [released, release] = deferred()
  cluster.machine(at).disk.before = ({ kind, path }) =>
    kind === 'read' && path.endsWith('.log') ? released : undefined
  return release
}

test('a forced end keeps the blocks that a shortened file still has', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await writeAndCorrupt(cluster, [5, 5, 5])
    const { disk } = cluster.machine(B)
    const path = disk.paths().findLast((each) => each.endsWith('.log')) ?? assert.fail()
    const bytes = disk.bytesOf(path)
    disk.replace(path, bytes.subarray(0, Buffer.from(bytes).indexOf('entry 4')))
    const { verifier } = storeAt(cluster, B).find(keyOf(cluster)) ?? assert.fail()
    await verifier.verify()
    verifier.markDamaged()
    for (const at of [A, C]) cluster.kill(at)
    placeOn(cluster, [B])
    assert.deepEqual(await previewedEnds(cluster, [B]), [4])
    await forceEnd(cluster, 4)
    await untilReadable(cluster, B, 4)
  }))

test('no end is shown or forced while the best copy is still being read', () =>
  withReplicas({}, async (cluster) => {
    await writeAndCorrupt(cluster, [1, 1, 5])
    await restartAll(cluster)
    const resumeRolls = pauseRolls(cluster)
    const release = await holdReads(cluster, C)
    resumeRolls()
    await cluster.sleep(5000)
    for (const end of [FORCE_END_DRY_RUN, 1])
      await assert.rejects(forceEnd(cluster, end), { code: 'METADATA_UNAVAILABLE' })
    release()
    assert.deepEqual(await previewedEnds(cluster, [A, B, C]), [1, 1, 5])
  }))

test('a damaged replica with a slow disk stops a fail-over that would drop committed entries', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    const empty = cluster.machine(C).disk.snapshot()
    await writeAndCorrupt(cluster, [3])
    const resumeRolls = pauseRolls(cluster)
    cluster.kill(C)
    cluster.machine(C).disk.restore(empty)
    for (const other of [A, B]) cutReplication(cluster, C, other)
    await cluster.start(C)
    await cluster.start(A)
    await holdReads(cluster, A)
    const releaseWal = holdWal(cluster.machine(B))
    placeOn(cluster, [C])
    resumeRolls()
    await cluster.sleep(5000)
    assert.equal(segmentsIn(cluster)[0]?.endEntry, undefined)
    placeOn(cluster, [B])
    releaseWal()
    await cluster.until('the segment is sealed', () => segmentsIn(cluster).length > 1)
    assert.equal(segmentsIn(cluster)[0]?.endEntry, ENTRIES)
  }))

test('a forced end keeps the blocks between a corrupt header page and a corrupt entry', () =>
  withReplicas({}, async (cluster) => {
    await writeAndCorrupt(cluster, [3, 3, 3])
    for (const { disk } of cluster.machines)
      disk.flipBit(disk.paths().findLast((path) => path.endsWith('.log')) ?? assert.fail(), 30, 0)
    await restartAll(cluster)
    assert.deepEqual(await previewedEnds(cluster, [A, B, C]), [3, 3, 3])
    await forceAndRead(cluster, [A, B, C], 3)
  }))

test('a copy that cannot be opened for its count is shown with all its entries', () =>
  withReplicas({}, async (cluster) => {
    await writeAndCorrupt(cluster, [3, 3, 3])
    await restartAll(cluster)
    const { verifier } = storeAt(cluster, C).find(keyOf(cluster)) ?? assert.fail()
    replaceMethod(verifier, 'countValid', () => Promise.reject(new DiskError('io', 'open', 'EIO')))
    assert.deepEqual(await previewedEnds(cluster, [A, B, C]), [3, 3, ENTRIES])
    await forceAndRead(cluster, [A, B, C], 3)
  }))

test('the margin counts a restarted replica only once its segment has rolled', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'first')
    const risksWithout = async (brokers: readonly number[]) => {
      const { risks } = await cluster.admin.describeMargin(idsOf(cluster, brokers))
      return risks.map(({ kind }) => kind)
    }
    assert.ok(!(await risksWithout([A, B])).includes('records'))
    const resumeRolls = pauseRolls(cluster)
    cluster.kill(C)
    await cluster.start(C)
    await cluster.sleep(3000)
    assert.ok((await risksWithout([A, B])).includes('records'))
    resumeRolls()
    await cluster.sleep(10_000)
    assert.ok(!(await risksWithout([A, B])).includes('records'))
  }))
