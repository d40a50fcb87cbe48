// What the cluster does while a broker is degraded.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import { NORMAL_MS, type Recover, type SlowRun, slowRun } from './run.ts'

const SLOW = 1

async function degrade(run: SlowRun, broker: number = SLOW): Promise<Recover> {
  const recover = run.slowDisk(broker, () => 100)
  await run.cluster.until('the broker is degraded', () => run.degraded.includes(broker), 5000)
  await run.cluster.sleep(2000)
  return recover
}

test('an alert names the broker and the evidence, and the margin is reduced', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    const recover = await degrade(run)
    const admin = run.client.admin()
    const alert = (await admin.listAlerts()).find(({ name }) => name === 'BrokerDegraded')
    assert.equal(alert?.state, 'firing')
    assert.match(
      alert.message,
      /^broker \d is degraded: its disk syncs take \d+ ms, against \d ms on other brokers$/,
    )
    assert.ok((await admin.describeCluster()).underReplicated >= 3)
    recover()
    await run.cluster.sleep(10_000)
    const later = (await admin.listAlerts()).find(({ name }) => name === 'BrokerDegraded')
    assert.match(later?.message ?? '', /it is quick now/)
  }))

test('a topic whose minimum needs the degraded broker keeps it without rolling, and can split [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 1, { minInsyncReplicas: 3 })
    await degrade(run)
    await run.cluster.sleep(10_000)
    assert.deepEqual([run.rolls, run.openSegmentsOn(SLOW)], [0, 1])
    await run.client.admin().splitRange('topic-0', 0)
    await run.createTopics(1, { minInsyncReplicas: 3 })
    await run.cluster.sleep(1000)
    assert.equal(run.openSegmentsOn(SLOW), 3)
    assert.notEqual(run.replicasOf('topic-1')[0], SLOW)
  }))

test('new topics, splits and planned rolls leave the degraded broker out, and sealed segments still reach it [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 2, { segmentEntries: 25 })
    await degrade(run)
    const { now } = run
    await run.client.admin().splitRange('topic-0', 0)
    await run.createTopics(3)
    await run.cluster.sleep(15_000)
    assert.equal(run.openSegmentsOn(SLOW), 0)
    assert.ok(run.slowestSince(now) < NORMAL_MS)
    const [topic] = await run.client.admin().describeTopics(['topic-1'])
    const copies = topic?.ranges[0]?.segments.map(({ replicas }) => replicas.length) ?? []
    assert.ok(copies.length > 6)
    assert.deepEqual(new Set(copies.slice(0, -2)), new Set([3]))
  }))

for (const how of ['stop', 'kill'] as const) {
  test(`writes go on through the degraded broker after a ${how} of another [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 6)
      await degrade(run)
      const { now } = run
      await run.cluster[how](2)
      await run.cluster.sleep(15_000)
      assert.equal(run.openSegmentsOn(SLOW), 6)
      assert.ok(
        run.slowestSince(now) < (how === 'stop' ? 2000 : 6000),
        `${run.slowestSince(now)} ms`,
      )
      await run.start(2)
      await run.cluster.until('it is left again', () => run.openSegmentsOn(SLOW) === 0, 20_000)
    }))
}

test('a spare broker takes over, and at most a minority is degraded', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(5, 10)
    await degrade(run, 0)
    await degrade(run, 1)
    assert.deepEqual(
      run.topics.map((topic) =>
        run
          .replicasOf(topic)
          .toSorted((a, b) => a - b)
          .join(),
      ),
      run.topics.map(() => '2,3,4'),
    )
    run.slowDisk(2, () => 100)
    await run.cluster.sleep(10_000)
    assert.deepEqual(run.degraded, [0, 1])
  }))

test('a degraded broker that restarts with a sound disk is taken back [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    const recover = run.slowDisk(SLOW, () => 100)
    await run.cluster.sleep(4000)
    assert.equal(run.openSegmentsOn(SLOW), 0)
    await run.cluster.stop(SLOW)
    recover()
    await run.start(SLOW)
    await run.cluster.until('it is back', () => run.openSegmentsOn(SLOW) === 3, 20_000)
  }))

test('a broker that is replaying its log gets no shards from a degraded one [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 8)
    await degrade(run)
    run.cluster.kill(2)
    await run.cluster.sleep(15_000)
    const { now } = run
    run.slowStart(2, 20_000)
    await run.start(2)
    await run.cluster.until('it is left again', () => run.openSegmentsOn(SLOW) === 0, 20_000)
    assert.ok(run.slowestSince(now) < 2000, `${run.slowestSince(now)} ms`)
  }))

test('with a spare broker, the cluster settles [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(4, 3)
    await degrade(run)
    await run.cluster.sleep(15_000)
    const admin = run.client.admin()
    assert.deepEqual(unsettled(await admin.describeCluster(), await admin.describeMargin([])), [])
  }))

test('a restarted broker that is still slow says why it has not caught up [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    await degrade(run)
    await run.cluster.stop(SLOW)
    await run.start(SLOW)
    await run.cluster.sleep(15_000)
    assert.match(
      run.cluster.broker(SLOW).notCaughtUp() ?? '',
      /lack a copy: \d+; broker \d is degraded: its disk/,
    )
  }))

test('a drain that needs the degraded broker finishes [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(4, 4, { minInsyncReplicas: 3 })
    await degrade(run)
    await run.drain(2)
    await run.cluster.until('the broker is drained', () => run.openSegmentsOn(2) === 0, 15_000)
    const { rolls } = run
    await run.cluster.sleep(10_000)
    assert.deepEqual([run.rolls, run.degraded], [rolls, [SLOW]])
  }))
