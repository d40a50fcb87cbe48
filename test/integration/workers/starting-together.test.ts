// Workers that lose partitions while they are still claiming them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeProgress } from '../../../src/model/group/progress-codec.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { describeProgressDetails } from '../../../src/wire/native/groups.ts'
import { connectionOf } from '../../support/access.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER } from '../groups/support.ts'

const GAPS_MS = [0, 1, 2, 3, 4, 6, 8, 10, 12, 15, 20, 25]

function startWorker(c: Cluster, group: string): { close(): Promise<void> } {
  const consumer = c.connect().consumer({ group, topic: 't' })
  void consumer.run({ concurrency: 4, eachRecord: () => c.sleep(200) })
  return consumer
}

async function assertNoCrash(c: Cluster, group: string): Promise<void> {
  await c.sleep(1500)
  assert.deepEqual((await c.admin.describeProgress(group)).waitingRecords, [], group)
  const { partitions } = await connectionOf(c, undefined, 0).request(
    describeProgressDetails,
    { group },
    5000,
  )
  const crashes = partitions.map(({ progress }) => decodeProgress(progress)?.progress.crashes)
  assert.deepEqual(crashes, Array(8).fill(0), group)
}

test('workers that start together on a backlog count no crash', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 8, 100)
    for (const gapMs of GAPS_MS) {
      const workers = []
      for (let i = 0; i < 3; i++) {
        workers.push(startWorker(c, `gap-${gapMs}`))
        await c.sleep(gapMs)
      }
      await assertNoCrash(c, `gap-${gapMs}`)
      await Promise.all(workers.map((each) => each.close()))
    }
  }))

test('a worker that is closed during its start counts as no crash', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 8, 100)
    for (let afterMs = 6; afterMs < 40; afterMs += 2) {
      const first = startWorker(c, `after-${afterMs}`)
      await c.sleep(afterMs)
      await first.close()
      const second = startWorker(c, `after-${afterMs}`)
      await assertNoCrash(c, `after-${afterMs}`)
      await second.close()
    }
  }))
