import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { Channels } from '../../../../src/broker/replication/channels.ts'
import type { FollowerStream } from '../../../../src/broker/replication/replication-sender.ts'
import type { DataLinks } from '../../../../src/broker/transport/data/types.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { node } from '../../../support/metadata.ts'

const STALE_MS = 1000

/** The heartbeats to one follower in four stale periods, as the number of streams that each names. */
async function heartbeats(streams: number, withoutLease: number): Promise<number[]> {
  const clock = new SimClock()
  const sent: number[] = []
  let lastMs = 0
  const send = (_: unknown, { of }: { of: unknown[] }): boolean => {
    assert.ok(clock.monotonic() - lastMs <= STALE_MS / 2, 'the follower would become stale')
    lastMs = clock.monotonic()
    return sent.push(of.length) > 0
  }
  const links = { send } as unknown as DataLinks
  const channels = new Channels(new Scope(clock), links, STALE_MS, () => withoutLease === 0)
  channels.onLinkChanged(node(2), true, 1)
  for (let i = 0; i < streams; i++) {
    const stream = { node: node(2), hasLease: i >= withoutLease, markWatermarkSent: () => {} }
    channels.add(stream as unknown as FollowerStream)
  }
  await clock.advance(4 * STALE_MS + 1, () => Promise.resolve())
  return sent
}

test('one empty heartbeat covers all streams while every lease is held', async () => {
  assert.deepEqual(await heartbeats(1000, 0), Array(16).fill(0))
})

test('a heartbeat names only the streams with a lease while another is missing', async () => {
  assert.deepEqual(await heartbeats(10, 1), Array(16).fill(9))
})

test('with many streams and a missing lease, every other heartbeat is skipped', async () => {
  assert.deepEqual(await heartbeats(1000, 1), Array(8).fill(999))
})
