// Listings on a terminal when some figures cannot be had.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { EastGuardError } from '../../../src/base/errors.ts'
import { Rig } from '../../support/cli/rig.ts'

async function rowsOf(rig: Rig, command: string): Promise<string[]> {
  rig.terminal = true
  const { code, out, err } = await rig.run([command])
  assert.equal(code, 0, err)
  const lines = stripVTControlCharacters(Buffer.from(out, 'latin1').toString()).split('\n')
  return lines.slice(2, -2).map((line) => line.replace(/[│ ]+/g, ' ').trim())
}

test('list-topics asks in batches, and one refused or cut description costs only its own row', async (t) => {
  const rig = new Rig()
  const admin = rig.client.admin()
  const names = Array.from({ length: 1000 }, (_, i) => `t${1000 + i}`)
  for (const name of names) await admin.createTopic(name)
  const info = await admin.describeCluster()
  const brokers = [{ nodeId: info.nodeId, state: 'alive', host: '127.0.0.1', clientPort: 1 }]
  const describeTopics = t.mock.fn(async (asked: readonly string[]) => {
    if (asked.includes('t1007')) throw new EastGuardError('NOT_AUTHORIZED', 'no grant')
    const topics = await Promise.all(asked.map((name) => admin.describeTopic(name)))
    return topics.map((topic) =>
      topic.name === 't1500' ? { ...topic, logStartOffsets: [] } : topic,
    )
  })
  const describeCluster = async (): Promise<object> => ({ ...info, brokers })
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeCluster, describeTopics }))
  assert.equal((await rig.run(['list-topics'])).out, `${names.join('\n')}\n`)
  assert.equal(describeTopics.mock.callCount(), 0)
  assert.deepEqual(
    await rowsOf(rig, 'list-topics'),
    names.map((name) => `${name} ${/1007|1500/.test(name) ? '- - - -' : '64 1 0 B ok'}`),
  )
  assert.ok(describeTopics.mock.callCount() < 40)
})

test('list-groups lists a group that it cannot describe', async (t) => {
  const rig = new Rig()
  const admin = rig.client.admin()
  const listGroups = async (): Promise<object[]> => [{ group: 'g', kind: 'kafka' }]
  t.mock.method(rig.client, 'admin', () => ({ ...admin, listGroups }))
  assert.doesNotMatch((await rig.run(['list-groups'])).out, /state/)
  assert.deepEqual(await rowsOf(rig, 'list-groups'), ['g kafka - - -'])
})
