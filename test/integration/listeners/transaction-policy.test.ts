// The policy key `transactions`, its broker default, and booleans for the on/off keys.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { POLICY_DEFAULTS, POLICY_ROWS } from '../../../src/model/topic/policy.ts'
import { readValues } from '../../support/client/read.ts'
import { unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from './http/client.ts'

const DISABLED_BY_DEFAULT = {
  defaultPolicy: (replicationFactor: number) =>
    ({
      ...POLICY_DEFAULTS,
      partitions: 1,
      replicationFactor,
      minInsyncReplicas: 1,
      transactions: 'disabled',
    }) as const,
}

test('a topic without transactions aborts the whole transaction, and takes other writes', () =>
  simulate(unsecured(1, DISABLED_BY_DEFAULT), async (c) => {
    const client = c.connect()
    const admin = client.admin()
    assert.equal((await admin.createTopic('plain')).policy.transactions, 'disabled')
    await admin.createTopic('opted', { policy: { transactions: true } })
    const producer = client.producer({ transactionalId: 'a' })
    const write = (...topics: string[]): Promise<void> =>
      producer.transaction(async (tx) => {
        for (const topic of topics) await tx.send({ topic, value: topics.join() })
      })
    const refusal = { code: 'TRANSACTIONS_DISABLED', hint: /write without a transaction/ }
    await assert.rejects(write('plain'), refusal)
    await assert.rejects(write('opted', 'plain'), refusal)
    assert.equal((await client.producer().send({ topic: 'plain', value: 'v' })).offset, 0)

    const consumer = client.consumer({
      group: 'g',
      topic: 'plain',
      from: 'earliest',
      autoCommit: false,
    })
    for await (const { records } of consumer.batches()) {
      await producer.transaction((tx) => tx.send({ topic: 'opted', value: 'copy' }), {
        consumer,
        records,
      })
      break
    }
    await c.sleep(1000)
    assert.equal((await admin.describeGroup('g')).partitions[0]?.committed, 1)
    assert.deepEqual(await readValues(client, 'opted', { from: 'earliest' }), ['copy'])

    await admin.alterTopic('plain', { transactions: true })
    await write('plain')
  }))

test('every on/off key takes booleans, in the SDK and over HTTP', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    const admin = c.connect().admin()
    const http = new HttpClient(c)
    const rows = POLICY_ROWS.filter((row) => 'choices' in row && row.choices.includes('enabled'))
    assert.equal(rows.length, 4)
    await admin.createTopic('t', {
      policy: { remoteStorage: false, retentionMode: false, transactions: false },
    })
    for (const { name, property, default: fallback } of rows) {
      const stored = async (): Promise<unknown> =>
        (await admin.describeTopic('t')).policy[property] ?? fallback
      assert.equal(await stored(), 'disabled')
      if (property === 'remoteStorage') continue
      await admin.alterTopic('t', { [property]: true })
      assert.equal(await stored(), 'enabled')
      await http.ok('PATCH /v1/topics/t', { policy: { [name]: false } })
      assert.equal(await stored(), 'disabled')
    }
    const noStore = { code: 'INVALID_POLICY', message: /remote_storage cannot be enabled/ }
    await assert.rejects(admin.alterTopic('t', { remoteStorage: true }), noStore)
    // @ts-expect-error: only the on/off keys take a boolean
    await assert.rejects(admin.alterTopic('t', { retentionMs: true }), { code: 'INVALID_ARGUMENT' })
  }))
