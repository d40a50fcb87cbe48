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
    isUnreachable: () => false,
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

test('a broker behind a broken link is asked only for 20 s after the move', async () => {
  const clock = new SimClock()
  const asked: string[] = []
  const barrier = new DrainBarrier({
    clock,
    calls: {
      async call(node: string) {
        asked.push(node)
        return { hasRecentWrite: false }
      },
    },
    kafkaPeers: () => ['healthy', 'unreachable'],
    isUnreachable: (node: string) => node === 'unreachable',
  } as unknown as OrderedDeps)
  const input = { client: () => 1, hasUnread: () => false }
  const connection = { input, awaited: new Set() } as unknown as ProducerConnection
  const drain = {
    partition: { topicId: topicId('1'.repeat(32)), partition: 0, epoch: 2 },
    term: { epoch: 2, openedAtMs: clock.wall(), movedAtMs: 0 },
    isSequenced: false,
    limitMs: 3000,
  }
  await driven(clock, async () => {
    await sleep(clock, 19_000)
    assert.equal(await barrier.drain(connection, drain), true)
    assert.deepEqual(asked.splice(0), ['healthy', 'unreachable'])
    await sleep(clock, 1000)
    assert.equal(await barrier.drain(connection, drain), true)
    assert.deepEqual(asked, ['healthy'])
  })
})
