// The commands for transactions and their grants, against an embedded broker.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { type ClientOptions, EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'
import { tempDir } from '../../support/temp-dir.ts'

const { Kafka, Partitioners, logLevel } = kafkajs

function commands(options: ClientOptions) {
  const rig = new Rig()
  rig.connect = () => new EastGuard(options)
  const run = (line: string) => rig.run(line.split(' '))
  return {
    async ok(line: string): Promise<string> {
      const { code, out, err } = await run(line)
      assert.equal(code, 0, err)
      return Buffer.from(out, 'latin1').toString()
    },
    warnings: async (line: string): Promise<string> => (await run(line)).err,
    async fails(line: string, message: RegExp): Promise<void> {
      const { code, err } = await run(`${line} --json`)
      assert.notEqual(code, 0, line)
      assert.match(err, message)
    },
  }
}

test('an open transaction is listed, and aborting it releases readers and fails its commit', async () => {
  await using broker = await startBroker({ kafka: true })
  await using client = new EastGuard({ seeds: [broker.address] })
  const cli = commands({ seeds: [broker.address] })
  const listed = async (flags: string = ''): Promise<Record<string, unknown>[]> =>
    (JSON.parse(await cli.ok(`list-transactions --json${flags}`)) as { transactions: [] })
      .transactions
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  assert.deepEqual(await listed(' --all'), [])
  await cli.fails('abort-transaction pay --yes', /UNKNOWN_TRANSACTIONAL_ID/)

  const kafka = new Kafka({
    brokers: broker.kafkaBrokers,
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
  })
  const producer = kafka.producer({
    transactionalId: 'pay',
    transactionTimeout: 600_000,
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  try {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 't', messages: [{ value: 'aborted' }] })
    await client.producer().send({ topic: 't', value: 'plain' })
    await using consumer = client.consumer({ topic: 't', from: 'earliest' })
    let isBlocked = true
    const first = consumer[Symbol.asyncIterator]()
      .next()
      .finally(() => (isBlocked = false))

    const open = await listed()
    const {
      producer_id: producerId,
      started_at_ms: startedAtMs,
      age_ms: ageMs,
      ...rest
    } = open[0] ?? {}
    assert.equal(open.length, 1)
    assert.deepEqual(rest, {
      transactional_id: 'pay',
      state: 'Ongoing',
      epoch: 0,
      timeout_ms: 600_000,
    })
    assert.ok(typeof startedAtMs === 'number' && Math.abs(Date.now() - startedAtMs) < 600_000)
    assert.ok(typeof ageMs === 'number' && ageMs < 600_000)
    assert.match(
      (await cli.ok('list-transactions')).replaceAll(/[│\s]+/g, ' '),
      new RegExp(
        `id state producer id epoch age time-out pay Ongoing ${Number(producerId)} 0 \\d+ s 10 min`,
      ),
    )
    await cli.fails(
      'abort-transaction --topic t --partition 0 --yes',
      /belongs to transactional id 'pay'/,
    )
    await cli.fails(
      'abort-transaction pay',
      /add --yes.*transaction of pay and discard its records/,
    )
    assert.ok(isBlocked)

    assert.equal(await cli.ok('abort-transaction pay --yes'), 'aborted the transaction of pay\n')
    const next = await first
    assert.ok(next.done !== true)
    assert.deepEqual(
      [next.value.offset, Buffer.from(next.value.value ?? []).toString()],
      [1, 'plain'],
    )
    await assert.rejects(transaction.commit(), { type: 'INVALID_PRODUCER_EPOCH' })
  } finally {
    await producer.disconnect()
  }
  assert.deepEqual(
    (await listed(' --all')).map((each) => [each['state'], each['age_ms']]),
    [['CompleteAbort', null]],
  )
  assert.deepEqual(await listed(), [])
  await cli.fails('abort-transaction pay --yes', /INVALID_TRANSACTION_STATE/)
  await cli.fails('abort-transaction --topic t --partition 0 --yes', /has no open transaction/)
  await cli.fails('abort-transaction --topic t --partition 1 --yes', /UNKNOWN_PARTITION/)
  await cli.fails('abort-transaction --topic none --partition 0 --yes', /UNKNOWN_TOPIC/)
})

test('abort-transaction takes an id, or a topic and a partition, and needs consent', async () => {
  const rig = new Rig()
  await rig.client.admin().createTopic('t')
  const abort = (words: string) => rig.run(`abort-transaction --json ${words}`.trim().split(' '))
  const unasked = await abort('--topic t --partition 2')
  assert.equal(unasked.code, 2)
  assert.match(unasked.err, /add --yes.*partition 2 of t.*may have committed/)
  const { out } = await abort('--topic t --partition 2 --yes')
  assert.deepEqual(JSON.parse(out), { topic: 't', partition: 2, first_offset: 42 })
  for (const words of [
    '',
    '--topic t',
    '--partition 0',
    'pay --topic t --partition 0',
    'pay --partition 0',
  ])
    assert.match((await abort(words)).err, /give either a transactional id, or both/, words)
})

test('grants on transactional ids are given, listed, checked and revoked', async () => {
  const dir = tempDir('grants')
  const credentials = { user: 'admin', password: 'correct horse' }
  const file = join(dir, 'password')
  writeFileSync(file, credentials.password, { mode: 0o600 })
  await using broker = await startBroker({
    config: { auth: 'required', admin_password_file: file },
  })
  const cli = commands({ seeds: [broker.address], credentials })
  await cli.ok('create-user app --without-password')
  await cli.ok('grant app produce --transactional-id pay-* --topic t')
  assert.match(await cli.ok('list-grants app'), /produce\W+transactional-id\W+pay-\*/)
  assert.match(await cli.ok('list-users --json'), /"user":"app","has_password":false,"grants":2/)
  assert.match(await cli.ok('can-i produce --transactional-id pay-1 --as app'), /^yes/)
  await cli.fails('can-i produce --transactional-id other --as app', /NOT_AUTHORIZED/)
  await cli.fails('grant app consume --transactional-id pay-1', /use describe, produce/)
  await cli.ok('revoke app produce --transactional-id pay-*')
  await cli.fails('can-i produce --transactional-id pay-1 --as app', /NOT_AUTHORIZED/)
})

test('the commands show the records that an open transaction holds back', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const cli = commands({ seeds: [broker.address] })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await client.admin().resetOffsets('g', 'earliest', { topic: 't' })
  await client
    .producer({ transactionalId: 'a', transactionTimeoutMs: 600_000 })
    .transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'open' })
      await client.producer().send({ topic: 't', value: 'acknowledged' })
      assert.match(await cli.ok('describe-group g'), /lag 0\n2 more records held back/)
      assert.match(await cli.ok('describe-topic t'), /held back │\n(│ +0 ){4}│ +2 │\n/)
      for (const line of ['describe-group g', 'describe-topic t', 'delete-records t latest --yes'])
        assert.match(await cli.ok(`${line} --json`), /"held_back":2/)
      assert.match(
        await cli.warnings('delete-records t latest --yes'),
        /^this would delete no records of t\nan open transaction stops it 2 records early\n.*cannot be undone.*\n[^\n]*kept 2 records .* open transaction.*\n$/,
      )
      assert.match(
        await cli.warnings('delete-records t 1 --yes'),
        /deleted 1 record .* open transaction/,
      )
    })
})
