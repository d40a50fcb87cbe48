// Below feature level 3, writes wait for a slow broker. They leave it once the upgrade is final.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { type Recover, type SlowRun, slowRun } from './run.ts'

const SLOW = 1
const SYNC_MS = 200
const RELEASE_0_2: Partial<ServerSettings> = {
  capabilities: { ...CAPABILITIES, featureLevel: 2, peerVersions: { min: 3, max: 4 } },
}

async function beginWithRelease02(run: SlowRun): Promise<void> {
  for (const broker of [0, 1, 2]) run.settings.set(broker, RELEASE_0_2)
  run.messagesSent('broker-delays')
  await run.begin(3, { metadata_shards: 2 })
  await run.createTopics(1)
  run.sendEveryMs = 200
  await run.startLoad(1000)
}

async function install(
  run: SlowRun,
  broker: number,
  settings: Partial<ServerSettings>,
): Promise<void> {
  await run.cluster.stop(broker)
  run.settings.set(broker, settings)
  await run.start(broker)
  // A segment from before the restart may still list the broker.
  const { rolls } = run
  await run.cluster.until(
    'it is back',
    () => run.rolls > rolls && run.openSegmentsOn(broker) === run.topics.length,
    20_000,
  )
}

/** Release 0.2.0 can read neither `broker-delays` nor the reason of a roll that leaves a degraded broker. */
async function writesWait(run: SlowRun): Promise<Recover> {
  // A broker that has just started excuses some delays.
  await run.cluster.sleep(8000)
  const { rolls } = run
  const recover = run.slowDisk(SLOW, () => SYNC_MS)
  await run.cluster.sleep(5000)
  assert.deepEqual([run.featureLevel, run.degraded, run.rolls], [2, [], rolls])
  assert.equal(run.messagesSent('broker-delays'), 0)
  assert.ok(run.slowestSince(run.now - 1000) >= SYNC_MS)
  return recover
}

async function leftAndTakenBack(run: SlowRun, recover: Recover): Promise<void> {
  await run.cluster.until(
    'the level rises',
    () => run.featureLevel === CAPABILITIES.featureLevel,
    10_000,
  )
  await run.untilLeft(SLOW)
  assert.ok(run.messagesSent('broker-delays') > 0)
  recover()
  await run.untilBack(SLOW)
}

test('an upgraded slow broker stays while another runs 0.2.0, and is left after the last upgrade [long]', () =>
  slowRun(1, async (run) => {
    await beginWithRelease02(run)
    for (const broker of [0, SLOW]) await install(run, broker, {})
    const recover = await writesWait(run)
    await install(run, 2, {})
    await leftAndTakenBack(run, recover)
  }))

test('a held upgrade keeps a slow broker, can be rolled back, and leaves it when finalized [long]', () =>
  slowRun(1, async (run) => {
    const held = { holdsFeatureLevel: true }
    await beginWithRelease02(run)
    for (const broker of run.all) await install(run, broker, held)
    const recover = await writesWait(run)
    await install(run, 2, RELEASE_0_2)
    await install(run, 2, held)
    assert.deepEqual([run.featureLevel, run.messagesSent('broker-delays')], [2, 0])
    await run.client.admin().finalizeUpgrade()
    await leftAndTakenBack(run, recover)
  }))
