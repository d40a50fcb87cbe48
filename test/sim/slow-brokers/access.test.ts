// Logins and grants hold on the brokers that take over from a slow one, and on that broker itself.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardClient } from '../../../src/client/client.ts'
import { login, outcomeOf, PASSWORD, topicGrant } from '../../support/access.ts'
import { readAll } from '../../support/client/read.ts'
import { NORMAL_MS, slowRun } from './run.ts'

const TOPIC = 'guarded'

test('grants and revocations hold on every broker while one is left and taken back [long]', () =>
  slowRun(1, async (run) => {
    run.requireLogins()
    await run.begin(3, { metadata_shards: 2 })
    await run.createTopics(1)
    await run.client.admin().createTopic(TOPIC, { policy: { partitions: 1 } })
    const access = run.client.access()
    const produce = [topicGrant('produce', TOPIC)]
    for (const user of ['steady', 'former', 'newcomer']) await access.createUser(user, PASSWORD)
    for (const user of ['steady', 'former']) await access.grant(user, produce)
    run.sendEveryMs = 500
    await run.startLoad()

    const accepted: { offset: number; value: string }[] = []
    let sends = 0
    const send = async (client: EastGuardClient): Promise<void> => {
      const value = String(sends++)
      const { offset } = await client.producer({ lingerMs: 0 }).send({ topic: TOPIC, value })
      accepted.push({ offset, value })
    }
    const steady = run.newClient(login('steady'))
    const former = run.newClient(login('former'))
    const stopSteady = run.repeat(200, () => send(steady))
    await send(former)
    const check = async (): Promise<void> => {
      assert.equal(await outcomeOf(send(former)), 'NOT_AUTHORIZED')
      for (const broker of run.all) {
        const outcomes = []
        const wrong = { user: 'steady', password: 'not the password' }
        for (const user of [login('newcomer'), login('former'), wrong, undefined]) {
          const client = run.newClient(user, [broker])
          outcomes.push(await outcomeOf(send(client)))
          await client.close()
        }
        assert.deepEqual(outcomes, [
          'ok',
          'NOT_AUTHORIZED',
          'AUTHENTICATION_FAILED',
          'AUTHENTICATION_REQUIRED',
        ])
      }
    }

    const slow = run.replicasOf(TOPIC)[0] ?? assert.fail()
    const recover = run.slowDisk(slow, () => 500)
    await run.untilLeft(slow, TOPIC)
    const leftMs = run.now
    await access.revoke('former', produce)
    await access.grant('newcomer', produce)
    await run.cluster.sleep(1000)
    await check()
    assert.deepEqual(run.degraded, [slow])
    assert.ok(run.slowestSince(leftMs + 1000) < NORMAL_MS)

    recover()
    await run.untilBack(slow, TOPIC)
    await check()
    await stopSteady()
    const read = await readAll(run.client, TOPIC, { from: 'earliest' })
    const records = read.map(({ offset, value }) => ({ offset, value: String(value) }))
    assert.deepEqual(
      records,
      accepted.toSorted((a, b) => a.offset - b.offset),
    )
  }))
