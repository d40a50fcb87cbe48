import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/base/timing.ts'
import { DrainBarrier } from '../../../../src/broker/forwarding/ordered/drain-barrier.ts'
import type {
  OrderedDeps,
  ProducerConnection,
} from '../../../../src/broker/forwarding/ordered/types.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { driven } from '../../../support/virtual-time.ts'

test('the pauses between the drains of a busy connection do not count towards their limit', async () => {
  const clock = new SimClock()
  let answered = 0
  const calls = {
    call: () =>
      sleep(clock, 30).then(() => {
        answered++
        return { hasRecentWrite: false }
      }),
  }
  const barrier = new DrainBarrier({
    clock,
    calls,
    kafkaPeers: () => ['peer'],
  } as unknown as OrderedDeps)
  const input = { client: () => 1, hasUnread: () => true }
  const connection = { input, awaited: new Set() } as unknown as ProducerConnection
  await driven(clock, async () => {
    for (let partition = 0; partition < 20; partition++) {
      await barrier.drain(connection, {
        partition: { topicId: topicId('1'.repeat(32)), partition, epoch: 2 },
        term: { epoch: 2, openedAtMs: 0, movedAtMs: 0 },
        isSequenced: false,
        limitMs: 3000,
      })
      assert.equal(answered, partition + 1)
      await sleep(clock, 500)
    }
  })
})
