// A member whose process is suspended (SIGSTOP, a frozen VM) in each phase of its membership.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, startApp, uncommittedOf, writeEach } from './support.ts'

const PARTITIONS = 4
const DEADLINE_MS = 900_000

/** Suspends one member per millisecond of connecting, joining, claiming, reading and committing. */
async function suspendInEveryPhase(
  c: Cluster,
  suspendedMs: number,
  options: Partial<GroupConsumerOptions>,
): Promise<void> {
  await createFilled(c, 't', PARTITIONS, 1)
  // Creates the system topics, which would otherwise delay every join.
  await uncommittedOf(c)
  const failures: string[] = []
  const apps = await Promise.all(
    numbers(45).map(async (afterMs) => {
      const group = `g${afterMs}`
      const app = startApp(c, { group, autoCommitIntervalMs: 10, ...options })
      void app.ended.then((error) => failures.push(`after ${afterMs} ms: ${String(error)}`))
      await c.sleep(afterMs)
      app.process.pause()
      const seenBefore = app.seen.length
      const evictor = startApp(c, { group })
      await c.until(() => evictor.consumer.assignment().length === PARTITIONS, 5000)
      await evictor.consumer.close()
      return { ...app, seenBefore }
    }),
  )
  assert.deepEqual([apps[0]?.seenBefore, apps.at(-1)?.seenBefore], [0, PARTITIONS])
  await c.sleep(suspendedMs)
  await writeEach(c, 't', PARTITIONS, 1)
  for (const [i, { process }] of apps.entries()) process.resume({ timersFirst: i % 4 !== 0 })
  await c.sleep(2000)
  assert.deepEqual(failures, [])
  for (const { seen } of apps)
    assert.equal(seen.filter((id) => id.endsWith(':1')).length, PARTITIONS)
}

for (const [seconds, options] of [
  [20, {}],
  [600, {}],
  [60, { unavailableTimeoutMs: 5000, instanceId: 'a' }],
] as const)
  test(`a member with ${JSON.stringify(options)} rejoins after a suspension of ${seconds} s [long]`, () =>
    simulate(ONE_BROKER, { deadlineMs: DEADLINE_MS, settings: { connectionsMax: 1000 } }, (c) =>
      suspendInEveryPhase(c, seconds * 1000, options),
    ))

test('the join of a suspended member still times out if no broker answers', () =>
  simulate(ONE_BROKER, async (c) => {
    c.world.network.kill('broker')
    const app = startApp(c)
    await c.sleep(10_000)
    app.process.pause()
    await c.sleep(100_000)
    app.process.resume()
    const resumedMs = c.now
    assert.match(String(await app.ended), /joining group 'g'/)
    const waitedMs = c.now - resumedMs
    assert.ok(waitedMs > 18_000 && waitedMs < 21_000, `failed ${waitedMs} ms after resuming`)
  }))
