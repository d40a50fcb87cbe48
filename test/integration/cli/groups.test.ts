// The group commands against an embedded broker.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { buildProgram } from '../../../src/cli/shell/program.ts'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { contextOf, outputTo } from '../../support/cli/rig.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'

/** Returns standard output. Interrupts the command after `maxWrites` writes. */
async function cli(client: EastGuard, line: string, maxWrites: number = Infinity): Promise<string> {
  const interrupt = new AbortController()
  const { signal } = interrupt
  const writes: string[] = []
  const stdout = new PassThrough().on('data', (chunk: Buffer) => {
    if (writes.push(chunk.toString()) >= maxWrites) interrupt.abort()
  })
  const out = outputTo(stdout, new PassThrough(), line.includes('--json'))
  const context = contextOf({ out, client, clientAt: () => client, call: { signal }, signal })
  await buildProgram('0', () => context, assert.fail).parseAsync(line.split(' '), { from: 'user' })
  return writes.join('')
}

test('groups are listed, described, reset and deleted', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const json = async (line: string): Promise<unknown> =>
    JSON.parse(await cli(client, `${line} --json`))
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  const producer = client.producer()
  for (const timestamp of [1.5e12, 1.6e12, 1.7e12])
    await producer.send({ topic: 't', value: 'v', timestamp })
  const at = { topic: 't', partition: 0 }

  await assert.rejects(json('reset-offsets g earliest'), {
    code: 'UNKNOWN_GROUP',
    hint: /give a topic/,
  })
  await json('reset-offsets g 1 --topic t --partition 0 --yes')
  for (const [position, offset, skipped, repeated] of [
    ['earliest', 0, 0, 1],
    ['latest', 3, 2, 0],
    ['@1650000000000', 2, 1, 0],
  ]) {
    assert.deepEqual(await json(`reset-offsets g ${position} --dry-run`), {
      group: 'g',
      dry_run: true,
      offsets: [{ ...at, previous: 1, offset, skipped, repeated, restarted: 0 }],
      skipped,
      repeated,
      undo_positions: [],
    })
  }
  await assert.rejects(json('reset-offsets g 4'), { code: 'OFFSET_OUT_OF_RANGE' })
  await assert.rejects(json('reset-offsets g soon'), /not a position/)
  assert.deepEqual(await json('list-groups'), { groups: [{ group: 'g', kind: 'native' }] })
  assert.deepEqual(await json('describe-group g'), {
    group: 'g',
    kind: 'native',
    state: 'empty',
    lag: 2,
    held_back: 0,
    members: [],
    partitions: [
      { ...at, committed: 1, metadata: '', end: 3, lag: 2, held_back: 0, member_id: null },
    ],
  })
  assert.match(await cli(client, 'describe-group g --watch --json', 2), /^(\{.*\}\n)\1$/)

  const consumer = client.consumer({ group: 'g', topic: 't', sessionTimeoutMs: 60_000 })
  const first = await consumer[Symbol.asyncIterator]().next()
  assert.equal(first.done !== true && first.value.offset, 1)
  assert.match(await cli(client, 'describe-group g'), /^g: native group, active, 1 member, lag 2/)
  await assert.rejects(json('reset-offsets g latest'), { code: 'GROUP_ACTIVE' })
  await assert.rejects(json('delete-group g --yes'), { code: 'GROUP_ACTIVE' })
  await consumer.close()

  await assert.rejects(json('delete-group g'), /add --yes/)
  assert.deepEqual(await json('delete-group g --yes'), { deleted: 'g' })
  await assert.rejects(json('describe-group g'), { code: 'UNKNOWN_GROUP' })
  assert.deepEqual(await json('list-topics --internal'), {
    topics: ['__eastguard_assignments', '__eastguard_offsets', 't'],
  })
})

test('a reset to current skips nothing, and fails unless a pipeline has caught up', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const admin = client.admin()
  await admin.createTopic('t', { policy: { partitions: 2 } })
  await admin.createTopic('out', { policy: { partitions: 1 } })
  const write = () =>
    client
      .producer()
      .sendBatch(
        Array.from({ length: 40 }, (_, i) => ({ topic: 't', partition: i % 2, value: 'v' })),
      )
  /** Returns the end offsets of the output. */
  const run = async (): Promise<number[]> => {
    await client
      .pipeline({
        input: { group: 'g', topic: 't', stopAtEnd: true },
        output: { topic: 'out' },
        transform: ({ partition, offset }) => ({ key: `${partition}:${offset}`, value: 'v' }),
      })
      .run()
    return (await admin.listOffsets('out', 'latest')).map(({ offset }) => offset)
  }
  await assert.rejects(cli(client, 'reset-offsets g current --topic t'), { code: 'UNKNOWN_GROUP' })
  await write()
  await run()
  await admin.addPartitions('out', 2)
  await write()
  for (const flags of ['', ' --dry-run'])
    await assert.rejects(cli(client, `reset-offsets g current${flags}`), /has not read all of 't'/)
  for (const flags of ['--topic typo', '--topic t --partition 1,9'])
    await assert.rejects(cli(client, `reset-offsets g current ${flags}`), /lacks committed offsets/)
  assert.deepEqual(await run(), [80, 0])
  assert.match(await cli(client, 'reset-offsets g current'), /0\D+40\D+40\D+1\D+40\D+40/)
  await write()
  const [first = 0, second = 0] = await run()
  assert.ok(second > 0 && first + second === 120, `${first} and ${second}`)
})

test('describe-group lists waiting records, which can be retried and given up', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await client.producer().send({ topic: 't', value: 'v' })
  const record = { error: 'a\n\u001b[2J', dueAtMs: Date.now() + 36_000_000 }
  await (await claimAll(client)).commit(
    0,
    waitingAt(numbers(30), { isFull: true }, () => record),
  )
  await cli(client, 'retry-record g t 0 0')
  await assert.rejects(cli(client, 'give-up-record g t 0 2'), /add --yes/)
  await assert.rejects(cli(client, 'retry-record g t 0 30'), { code: 'RECORD_NOT_WAITING' })
  await cli(client, 'give-up-record g t 0 1 --yes')
  const text = await cli(client, 'describe-group g')
  assert.match(
    text,
    /oldest unfinished record is \d+ s old.*\n.*paused in 1 partition: t 0\n30 waiting/,
  )
  assert.match(
    text,
    /1\W+waiting, give-up requested\W+1\W+in 10 h\W+a\\n\\x1b\[2J\W+t\W+0\W+2\W+waiting /,
  )
  assert.match(text, /10 more records not shown/)
  assert.match(await cli(client, 'describe-group g --all'), /29\W+waiting/)
  const { progress } = JSON.parse(await cli(client, '--json describe-group g')) as {
    progress: { waiting_records: object[] }
  }
  assert.equal(progress.waiting_records.length, 30)
  assert.match(await cli(client, 'retry-all-records g'), /asked g to retry 29 records/)
  assert.match(await cli(client, 'describe-group g --all'), /29\W+waiting, retry requested/)
  assert.deepEqual(progress.waiting_records[0], {
    topic: 't',
    partition: 0,
    offset: 0,
    last_offset: 0,
    timestamp_ms: 1_700_000_000_000,
    state: 'waiting',
    attempts: 1,
    next_try_at_ms: record.dueAtMs,
    crashes: 0,
    error: record.error,
    pending_request: 'retry',
  })
})

test('giving up a record of a batch says first that another may be the one that fails', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await (await claimAll(client)).commit(
    0,
    waitingAt([0], { position: 3 }, () => ({ lastOffset: 2 })),
  )
  const stderr = new PassThrough()
  const out = outputTo(new PassThrough(), stderr, false)
  const context = contextOf({ out, client, confirm: async () => false })
  const run = (line: string): Promise<unknown> =>
    buildProgram('0', () => context, assert.fail).parseAsync(line.split(' '), { from: 'user' })
  await run('describe-group g')
  assert.match(String(stderr.read()), /a range of offsets is a batch/)
  await assert.rejects(run('give-up-record g t 0 0'), /was not given up/)
  assert.match(String(stderr.read()), /offsets 0-2 wait as one batch.*only offset 0 is given up/)
})
