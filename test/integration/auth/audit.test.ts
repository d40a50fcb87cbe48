// What the audit log records, and how much a client can make it write.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogFields } from '../../../src/ports/log.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../src/wire/kafka/messages/delete-groups.ts'
import { DELETE_RECORDS } from '../../../src/wire/kafka/messages/delete-records.ts'
import { LEAVE_GROUP } from '../../../src/wire/kafka/messages/leave-group.ts'
import { addUser, outcomeOf, topicGrant } from '../../support/access.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import {
  connectAnew,
  joinGroup,
  loggedIn,
  resetOffset,
  scram,
  securedKafka,
} from './kafka-support.ts'

function records(c: Cluster, audit: string): LogFields[] {
  return c.logs.map(({ fields }) => fields).filter((fields) => fields['audit'] === audit)
}

/** Each line is one event, and stands for `suppressed` more. */
function events(lines: readonly LogFields[]): number {
  return lines.reduce((sum, { suppressed = 0 }) => sum + 1 + Number(suppressed), 0)
}

for (const [when, wait] of [
  ['within a second', (c: Cluster) => c.sleep(1000)],
  ['at shutdown', (c: Cluster) => c.broker().stop()],
] as const) {
  test(`a burst of failed logins is counted ${when}`, () =>
    simulate(securedKafka(), async (c) => {
      const host = c.clientPorts()
      const fail = async (): Promise<number> => scram(await connectAnew(c, host), 'admin', 'wrong')
      await Promise.all(Array.from({ length: 9 }, fail))
      assert.equal(records(c, 'login_failed').length, 1)
      await wait(c)
      assert.deepEqual(
        records(c, 'login_failed').map(({ suppressed }) => suppressed),
        [undefined, 7],
      )
    }))
}

test('each change is logged once, with the topic or group that it changed', () =>
  simulate(securedKafka(), async (c) => {
    const kafka = await loggedIn(c, 'admin')
    const logs = async (expected: string, change: () => Promise<unknown>): Promise<LogFields> => {
      const before = records(c, 'change').length
      await change()
      await c.sleep(2000)
      const added = records(c, 'change').slice(before)
      const lines = added.map((line) =>
        ['user', 'call', 'group', 'topic', 'outcome']
          .flatMap((field) => (line[field] as string | undefined) ?? [])
          .join(' '),
      )
      assert.deepEqual(lines, [`admin ${expected}`])
      return added[0] as LogFields
    }
    await logs('topics.create t ok', () => c.admin.createTopic('t', { policy: { partitions: 1 } }))
    await logs('offsets.commit producer:p t ok', () =>
      c.client.producer({ name: 'p' }).send({ topic: 't', key: 'k', value: 'v' }),
    )
    await logs('topics.deleteRecords t ok', () => c.admin.deleteRecords('t', 'latest'))
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }]
    await logs('topics.deleteRecords t ok', () => kafka.call(DELETE_RECORDS, { topics }))
    await logs('topics.alter t ok', () => c.admin.alterTopic('t', { cleanupPolicy: 'compact' }))
    await c.client.producer().send({ topic: 't', key: 'k', value: 'v' })
    await logs('topics.compact t ok', () => c.admin.compactTopic('t'))
    await logs('cluster.scrub t ok', () => c.admin.scrub('t'))
    await logs('offsets.reset g t ok', () => c.admin.resetOffsets('g', 'latest', { topic: 't' }))
    const { request } = await logs('kafkaGroups.commit k t ok', () =>
      resetOffset(kafka, 'k', 't', 1),
    )
    assert.deepEqual(request, {
      group: 'k',
      partitions: 1,
      offsets: [{ topic: 't', partition: 0, offset: 1 }],
    })
    assert.equal(await joinGroup(kafka, 'k'), KAFKA_ERROR.NONE)
    await logs('kafkaGroups.commit k t UNKNOWN_MEMBER_ID', () => resetOffset(kafka, 'k', 't', 0))
    const members = [{ memberId: '', groupInstanceId: 'absent' }]
    await logs('kafkaGroups.leave k UNKNOWN_MEMBER_ID', () =>
      kafka.call(LEAVE_GROUP, { groupId: 'k', members }),
    )
    await logs('offsets.delete g ok', () => kafka.call(DELETE_GROUPS, { groupsNames: ['g'] }))
    await logs('topics.addPartitions t ok', () => c.admin.addPartitions('t', 2, { moveKeys: true }))
    await logs('topics.delete t ok', () => c.admin.deleteTopic('t'))
  }))

test('frequent Kafka commits from outside a group are counted, and the last offset is logged', () =>
  simulate(securedKafka(), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const kafka = await loggedIn(c, 'admin')
    for (let offset = 1; offset <= 50; offset++) await resetOffset(kafka, 'k', 't', offset)
    await c.sleep(1000)
    const lines = records(c, 'change').filter(({ group }) => group === 'k')
    assert.ok(lines.length < 10, `${lines.length} lines`)
    assert.equal(events(lines), 50)
    assert.match(JSON.stringify(lines.at(-1)), /"offset":50/)
  }))

test('refused calls write a bounded number of bytes, are all counted, and hide no other record [long]', () =>
  simulate(securedKafka(), async (c) => {
    const quiet = await addUser(c, 'quiet')
    await addUser(c, 'loud', { operation: 'delete', resource: 'group', name: 'own', prefix: true })
    const kafka = await loggedIn(c, 'loud')
    const names = Array.from({ length: 1000 }, (_, i) =>
      `${i}`.padEnd(i < 20 ? 10_000 : 400, '\u202e'.repeat(i % 2) || 'x'),
    )
    const before = c.logs.length
    for (const prefix of ['own', 'other'])
      for (const part of [names.slice(0, 10), names.slice(10, 20), names.slice(20)])
        await kafka.call(DELETE_GROUPS, { groupsNames: part.map((name) => prefix + name) })
    assert.equal(await outcomeOf(quiet.admin().deleteTopic('t')), 'NOT_AUTHORIZED')
    await c.admin.createTopic('t')
    await c.sleep(2000)
    const of = (audit: string, user: string) =>
      records(c, audit).filter((line) => line['user'] === user)
    assert.deepEqual([events(of('change', 'loud')), events(of('denied', 'loud'))], [1000, 1000])
    assert.equal(of('denied', 'quiet').length, 1)
    assert.equal(of('change', 'admin').at(-1)?.['topic'], 't')
    const bytes = Buffer.byteLength(JSON.stringify(c.logs.slice(before)))
    assert.ok(bytes < 200_000, `${bytes} bytes`)
  }))

test('a long list of grants is logged whole', () =>
  simulate(secured(1), async (c) => {
    const grants = Array.from({ length: 1000 }, (_, i) => topicGrant('consume', `t${i}`))
    await addUser(c, 'app', ...grants)
    assert.match(JSON.stringify(records(c, 'change').at(-1)), /consume on topic 't999'/)
  }))

test('every change has its line, but a flood of large ones has shorter lists [long]', () =>
  simulate(secured(1), async (c) => {
    await c.admin.createTopic('wide', { policy: { partitions: 1000 } })
    await c.admin.resetOffsets('g', 'earliest', { topic: 'wide' })
    const before = c.logs.length
    const reset = (i: number) => c.admin.resetOffsets(`g${i}`, 'earliest', { topic: 'wide' })
    await Promise.all(Array.from({ length: 40 }, (_, i) => reset(i)))
    const lines = c.logs.slice(before).map((line) => JSON.stringify(line))
    assert.equal(lines.filter((line) => line.includes('offsets.reset')).length, 40)
    assert.ok(lines.join().length < 700_000, `${lines.join().length} bytes`)
  }))

test('the restart lock is logged with its origin and its refusals, but without its token', () =>
  simulate(securedKafka(), async (c) => {
    await c.admin.lockRestarts({ token: 'hidden-1', origin: 'ops-1' })
    await c.admin.lockRestarts({ token: 'hidden-2', origin: 'ops-2' })
    await c.admin.unlockRestarts('hidden-1')
    await assert.rejects(c.admin.lockRestarts({ token: '', origin: 'o' }), {
      code: 'INVALID_ARGUMENT',
    })
    await c.sleep(2000)
    const log = c.logs.map((line) => JSON.stringify(line)).join('\n')
    for (const line of [/ops-1.*"ok"/, /ops-2.*METADATA_CONFLICT/, /cluster.unlockRestarts/])
      assert.match(log, line)
    assert.doesNotMatch(log, /hidden/)
  }))

test('a recovery, an export and a release are logged, but not a preview', () =>
  simulate(securedKafka(), async (c) => {
    for (const dryRun of [true, false]) await outcomeOf(c.admin.recoverMetadata([1], { dryRun }))
    for await (const _ of c.admin.readOrphanedRecords());
    await c.admin.resumeCollection()
    await c.sleep(2000)
    const lines = records(c, 'change').filter(({ call }) => String(call).startsWith('cluster.'))
    assert.equal(events(lines), 3)
    assert.deepEqual(
      lines.map(({ call }) => call),
      ['cluster.recoverMetadata', 'cluster.readOrphans', 'cluster.resumeCollection'],
    )
  }))
