// `produce` with a full window of records in flight when the brokers slow down or stop.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login, topicGrant } from '../../support/access.ts'
import { assertEnded, type Ran, runCli } from '../../support/cli/simulated.ts'
import { secured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'

const LINES = 4000

/** One chunk of the input is always sent whole, so its 8 MB are in flight together. */
async function produceAfter(c: Cluster, change: () => unknown): Promise<Ran> {
  await c.admin.createTopic('t', { policy: { partitions: 8 } })
  await addUser(c, 'app', topicGrant('produce', 't'))
  const lines = Array.from({ length: LINES }, (_, i) => `${i}\t`.padEnd(1999, '.')).join('\n')
  async function* input(): AsyncGenerator<Buffer> {
    yield Buffer.from('first\n')
    await c.sleep(1000)
    await change()
    yield Buffer.from(`${lines}\n`)
  }
  const stdin = Readable.from(input())
  return await runCli(c, 'produce t --key-field 1', {
    stdin,
    client: { credentials: login('app') },
  })
}

test('produce outlasts the delivery time-out while a lowered quota holds up its records [long]', () =>
  simulate(secured(1), async (c) => {
    const lower = async (): Promise<void> => {
      await c.access.setQuota('app', { produceBytesPerSecond: 24 * 1024 })
      await c.sleep(2000)
    }
    const tookMs = await timed(c, async () =>
      assertEnded(await produceAfter(c, lower), 0, /4001 records stored/),
    )
    assert.ok(tookMs > 120_000, `${tookMs} ms`)
  }))

test('produce gives up two minutes after the brokers have stopped', () =>
  simulate(secured(1), async (c) => {
    const tookMs = await timed(c, async () =>
      assertEnded(await produceAfter(c, () => c.kill(0)), 1, /TIMEOUT/),
    )
    assert.ok(tookMs > 120_000 && tookMs < 135_000, `${tookMs} ms`)
  }))
