import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { EastGuardError, type ErrorCode } from '../../../src/base/errors.ts'
import type { Risk } from '../../../src/model/cluster/margin.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { BATCH_BYTES_MAX } from '../../../src/model/limits.ts'
import type { RangeView } from '../../../src/model/topic/metadata.ts'
import { Rig } from '../../support/cli/rig.ts'
import { brokerInfo } from '../../support/cli/samples.ts'

test('create-topic reads its number as the replication factor, and sends only the given settings', async () => {
  const rig = new Rig()
  assert.equal((await rig.run(['create-topic', 'a'])).code, 0)
  assert.deepEqual(rig.client.created[0]?.policy, {})
  await rig.run(['create-topic', 'b', '3', '--partitions', '6', '--if-not-exists'])
  assert.deepEqual(rig.client.created[1]?.policy, { replicationFactor: 3, partitions: 6 })
  assert.equal(rig.client.created[1]?.ifNotExists, true)
  await rig.run(['create-topic', 'c', '--ranges', '4'])
  assert.deepEqual(rig.client.created[2]?.policy, { ranges: 4, rangeMode: 'fixed' })
})

test('create-topic --if-not-exists reports whether it created the topic', async () => {
  const rig = new Rig()
  const create = (...more: string[]): ReturnType<Rig['run']> =>
    rig.run(['create-topic', 'a', '--partitions', '1', '--if-not-exists', ...more])
  assert.equal((await create()).out, 'created a: 1 partition, 1 replica\n')
  const again = await create()
  assert.equal(again.code, 0)
  assert.equal(again.out, 'a exists already: 1 partition, 1 replica\n')
  const created = async (name: string): Promise<unknown> =>
    (
      JSON.parse((await rig.run(['create-topic', name, '--json'])).out) as {
        readonly created: boolean
      }
    ).created
  assert.deepEqual([await created('a'), await created('b')], [false, true])
})

test('create-topic warns of a limit on local copies that has no effect', async () => {
  const rig = new Rig()
  const warningOf = async (name: string, ...settings: string[]): Promise<string> => {
    const config = settings.flatMap((setting) => ['--config', setting])
    return (await rig.run(['create-topic', name, ...config])).err
  }
  const [limit, tiered] = ['local_retention_ms=1d', 'remote_storage=enabled']
  assert.match(await warningOf('a', limit), /local_retention_ms has no effect until remote_storage/)
  assert.match(await warningOf('b', 'local_retention_bytes=1GiB'), /_bytes has no effect/)
  assert.match(await warningOf('c', limit, tiered, 'cleanup_policy=compact'), /compacted topic/)
  assert.doesNotMatch(await warningOf('d', limit, tiered), /no effect/)
})

test('--config parses policy values with units, and refuses invalid keys and values', async () => {
  const rig = new Rig()
  const config = ['retention_ms=3d', 'segment_bytes=1MiB', 'tier=low', 'retention_bytes=-1']
  await rig.run(['create-topic', 'a', ...config.flatMap((setting) => ['--config', setting])])
  assert.deepEqual(rig.client.created[0]?.policy, {
    retentionMs: 3 * 86_400_000,
    segmentBytes: 1_048_576,
    tier: 'low',
    retentionBytes: -1,
  })
  for (const bad of ['retention=1', 'tier=huge', 'segment_ms', 'segment_entries=many']) {
    const { code, err } = await rig.run(['create-topic', 'x', '--config', bad])
    assert.equal(code, 2)
    assert.match(err, new RegExp(`USAGE: --config ${bad}`))
  }
})

test('the error for a malformed value or option shows the correct form', async () => {
  const rig = new Rig()
  const told = async (...words: string[]): Promise<string> => {
    const { code, err } = await rig.run(words)
    assert.equal(code, 2)
    return err
  }
  assert.match(
    await told('create-topic', 'x', '--config', 'retention_ms=7dys'),
    /'7dys' is not a value of retention_ms; write a duration such as 7d/,
  )
  assert.match(
    await told('create-topic', 'x', '2', '--replication-factor', '3'),
    /the replication factor is given as both 2 and 3/,
  )
  assert.match(
    await told('alter-topic', 'x', '--replication-factor=3'),
    /is given by --config replication_factor=3/,
  )
  assert.doesNotMatch((await rig.run(['help', 'alter-topic'])).out, /--replication-factor/)
})

test('the RECORD_TOO_LARGE hint names a CLI command, not an SDK option', async () => {
  const rig = await Rig.withTopic()
  await rig.run(['publish', 't', 'k', 'one'])
  await rig.run(['produce', 't'], Readable.from([Buffer.from('x')]))
  const most = rig.client.producers.map(({ maxBatchBytes }) => maxBatchBytes)
  assert.deepEqual(most, [BATCH_BYTES_MAX, BATCH_BYTES_MAX])
  rig.client.refusal = new EastGuardError('RECORD_TOO_LARGE', 'a record of 5000000 bytes')
  const { err } = await rig.run(['publish', 't', 'k', 'two'])
  assert.match(err, /alter-topic <topic> --config max_message_bytes=/)
  assert.doesNotMatch(err, /maxBatchBytes/)
})

test('help for a nested command shows the usage of that command', async () => {
  const { code, out } = await new Rig().run(['help', 'perf', 'produce'])
  assert.equal(code, 0)
  assert.match(out, /^Usage: eg-cli perf produce /)
})

test('help create-topic explains that its number is the replicas, and that --partitions sets partitions', async () => {
  const { code, out } = await new Rig().run(['help', 'create-topic'])
  assert.equal(code, 0)
  assert.match(out, /<topic> \[replication-factor\].*replication-factor +replicas of each record/s)
  assert.match(out, /For three partitions.* --partitions 3/s)
})

test('published records are consumed; --raw writes only values and newlines', async () => {
  const rig = await Rig.withTopic()
  assert.match((await rig.run(['publish', 't', 'k', 'one'])).out, /partition 0 at offset 0/)
  await rig.run(['publish', 't', '', 'two'])
  assert.equal((await rig.run(['consume', 't', 'earliest', '--raw'])).out, 'one\ntwo\n')
  const { out } = await rig.run(['consume', 't'])
  assert.match(out, /^0:0 {2}2023-\S+ {2}k {2}one\n0:1 {2}\S+ {2}- {2}two\n$/)
  assert.equal(rig.client.consumed[0]?.stopAtEnd, true)
})

test('publish advises checking before a retry only when the record may have been stored', async () => {
  const rig = await Rig.withTopic()
  const told = async (
    code: ErrorCode,
    maybeStored: boolean,
    ...more: string[]
  ): Promise<string> => {
    rig.client.refusal = new EastGuardError(code, 'no answer', { detail: { maybeStored } })
    return (await rig.run(['publish', 't', 'k', 'one', ...more])).err
  }
  const advice = 'the record may have been stored: consume the topic before you send it again'
  const warning = 'still retrying\n'
  assert.equal(await told('TIMEOUT', true), `${warning}TIMEOUT: no answer\n  ${advice}\n`)
  assert.equal(await told('ABORTED', true), `${warning}interrupted\n  ${advice}\n`)
  assert.match(await told('TIMEOUT', true, '--json'), new RegExp(`"hint":"${advice}"`))
  assert.doesNotMatch(await told('TIMEOUT', false), /may have been stored/)
  assert.doesNotMatch(await told('ABORTED', false), /may have been stored/)
})

test('consume prints non-UTF-8 bytes as base64 with --json, and no raw terminal escapes without it', async () => {
  const rig = await Rig.withTopic()
  await rig.run(['produce', 't'], Readable.from([Buffer.from([0xff, 10, 0x1b, 0x5b, 10])]))
  const lines = (await rig.run(['consume', 't', '--json'])).out.trim().split('\n')
  const values = lines.map((line) => JSON.parse(line) as Record<string, unknown>)
  assert.equal(values[0]?.['value_base64'], '/w==')
  assert.equal(values[1]?.['value'], '\u001b[')
  assert.ok(!(await rig.run(['consume', 't'])).out.includes('\u001b'))
})

test('consume --json prints headers as a list of keys and values', async () => {
  const rig = await Rig.withTopic()
  await rig.run(['publish', 't', 'k', 'one'])
  const [record] = rig.client.records.get('t') ?? []
  assert.ok(record !== undefined)
  const headers = [{ key: 'trace', value: Buffer.from('a1') }]
  rig.client.records.set('t', [{ ...record, headers }])
  const shown = JSON.parse((await rig.run(['consume', 't', '--json'])).out) as { headers: unknown }
  assert.deepEqual(shown.headers, [{ key: 'trace', value: 'a1' }])
})

test('consume with a count stops at that count, and fails if it times out first', async () => {
  const rig = await Rig.withTopic()
  await rig.run(['produce', 't'], Readable.from(['a\nb\nc\nd\ne\n'].map((s) => Buffer.from(s))))
  const some = await rig.run(['consume', 't', 'earliest', '3', '--raw'])
  assert.deepEqual([some.code, some.out], [0, 'a\nb\nc\n'])
  const few = await rig.run(['consume', 't', 'earliest', '9', '--raw', '--timeout-ms', '20'])
  assert.deepEqual([few.code, few.out], [1, 'a\nb\nc\nd\ne\n'])
  assert.match(few.err, /TIMEOUT: 5 of 9 records/)
  assert.equal((await rig.run(['consume', 't', '--follow', '--timeout-ms', '20'])).code, 0)
  await rig.run(['consume', 't', '--timeout-ms', '20'])
  assert.deepEqual(
    rig.client.consumed.map(({ idleTimeoutMs }) => idleTimeoutMs),
    [undefined, 20, 20, 20],
    'whether no record came for want of any, the client knows',
  )
})

test('consume starts at an offset, a time or latest, and refuses any other start position', async () => {
  const rig = await Rig.withTopic()
  const begun = async (...words: string[]): Promise<unknown> => {
    assert.equal((await rig.run(['consume', 't', ...words])).code, 0)
    return rig.client.consumed.at(-1)?.from
  }
  assert.deepEqual(await begun('@1700000000000'), { timestampMs: 1_700_000_000_000 })
  assert.deepEqual(await begun('@1970-01-01T00:00:01Z'), { timestampMs: 1000 })
  assert.deepEqual(await begun('latest'), 'latest')
  assert.deepEqual(await begun('--partition', '0', '--offset', '7'), { offset: 7 })
  for (const bad of [['yesterday'], ['@never'], ['--offset', '3']]) {
    assert.equal((await rig.run(['consume', 't', ...bad])).code, 2)
  }
})

test('produce --key-field takes keys from a field, and names the line that lacks it', async () => {
  const rig = await Rig.withTopic()
  const input = Readable.from(['a,b,c\n', 'd,e\n', 'f\nlast,x'].map((text) => Buffer.from(text)))
  const failed = await rig.run(['produce', 't', '--key-field', '2', '--delimiter', ','], input)
  assert.equal(failed.code, 2)
  assert.match(failed.err, /line 3 has 1 field: /)
  const keys = rig.client.records.get('t')?.map(({ key }) => key?.toString())
  assert.deepEqual(keys, ['b', 'e'])
  const twice = await rig.run(['produce', 't', '--json'], Readable.from([Buffer.from('x\n\ny')]))
  assert.equal((JSON.parse(twice.out) as { records: number }).records, 3)
})

test('describe-topic prints the policy and fails when a leader is unreachable', async () => {
  const rig = await Rig.withTopic()
  rig.client.recordsAway = true
  const { code, out, err } = await rig.run(['describe-topic', 't'])
  assert.equal(code, 1)
  assert.match(out, /retention_ms/)
  assert.match(err, /^CONNECTION_FAILED: a leader of 't' cannot be reached/)
})

test('CLI errors give the cause, subject and remedy, also as JSON, with distinct codes', async () => {
  const rig = new Rig()
  const plain = await rig.run(['describe-topic', 'none'])
  assert.deepEqual([plain.code, plain.out], [1, ''])
  assert.match(plain.err, /^UNKNOWN_TOPIC: there is no topic none\n {2}check the name/)
  const { err } = await rig.run(['describe-topic', 'none', '--json'])
  const { error } = JSON.parse(err) as { error: Record<string, unknown> }
  assert.deepEqual([error['code'], error['retriable']], ['UNKNOWN_TOPIC', false])
  const typo = await rig.run(['list-topic'])
  assert.equal(typo.code, 2)
  assert.match(typo.err, /Did you mean list-topics/)
})

test('with --json a failure prints one JSON document and no notices of retries', async () => {
  const rig = await Rig.withTopic()
  rig.client.refusal = new EastGuardError('TIMEOUT', 'no answer')
  const codeIn = (text: string): unknown =>
    (JSON.parse(text) as { error: { code: string } }).error.code
  assert.equal(codeIn((await rig.run(['publish', 't', 'k', 'one', '--json'])).err), 'TIMEOUT')
  assert.equal(codeIn((await rig.run(['--json', 'publish', 't', 'k', 'one'])).err), 'TIMEOUT')
  const { err } = await rig.script('publish t k one\npublish t k one --json\npublish t k two\n')
  const lines = err.split('\n').filter((line) => !line.startsWith('  '))
  assert.match(lines.join('|'), /^still retrying\|TIMEOUT: .*\|\{.*\}\|TIMEOUT: /)
})

test('a missing or unknown command is a usage error that lists the available commands', async () => {
  const rig = new Rig()
  const groups: [string[], RegExp][] = [
    [['perf'], /^USAGE: perf needs a command: use one of produce, consume\n/],
    [['perf', 'help', 'nope'], /^USAGE: there is no command 'nope': use one of produce, consume\n/],
    [['perf', 'nope'], /^USAGE: unknown command 'nope'/],
    [['help', 'perf', 'nope'], /^USAGE: there is no command 'nope': use one of produce, consume\n/],
    [
      ['help', 'nope'],
      /^USAGE: there is no command 'nope': use one of create-topic, .*, completion\n/,
    ],
  ]
  for (const [words, wording] of groups) {
    const { code, out, err } = await rig.run(words)
    assert.deepEqual([code, out], [2, ''], words.join(' '))
    assert.match(err, wording)
  }
  const { code, out } = await rig.run(['help', 'perf'])
  assert.equal(code, 0)
  assert.match(out, /Usage: eg-cli perf/)
})

test('remove-broker warns about records that are stored only on that broker', async () => {
  const rig = new Rig()
  const node = nodeId('ab'.repeat(16))
  rig.client.brokers = [{ ...brokerInfo(7), nodeId: node }]
  await rig.run(['create-topic', 't'])
  const empty = await rig.run(['remove-broker', '7', '--yes'])
  assert.match(empty.err, /broker 7 is alive and was not drained/)
  assert.match(empty.err, /broker 7 is the last broker/)
  assert.doesNotMatch(empty.err, /records/)
  const topic = rig.client.topics.get('t')
  assert.ok(topic !== undefined)
  const range: RangeView = {
    range: 0,
    state: 'active',
    firstPartition: 0,
    endPartition: 1,
    segments: [{ segment: 1, state: 'open', replicas: [node], firstOffsets: [0], openedAtMs: 0 }],
    parents: [],
    children: [],
  }
  rig.client.topics.set('t', { ...topic, ranges: [range] })
  const full = await rig.run(['remove-broker', '7', '--yes'])
  assert.match(full.err, /records of 1 topic are stored on broker 7 alone/)
  assert.equal((await rig.run(['remove-broker', '7'])).code, 2)
  assert.deepEqual(rig.client.roles, ['removed', 'removed'])
  rig.client.brokers = [{ ...brokerInfo(7), nodeId: node, state: 'dead' }]
  assert.match((await rig.run(['remove-broker', '7', '--yes'])).err, /alone, and are lost/)
})

test('delete-topic needs --yes when it cannot prompt', async () => {
  const rig = await Rig.withTopic()
  assert.equal((await rig.run(['delete-topic', 't'])).code, 2)
  assert.equal((await rig.run(['delete-topic', 't', '--yes'])).code, 0)
  assert.equal(rig.client.topics.size, 0)
})

test('a script continues after errors, names the failing lines, and exits with the first error code', async () => {
  const rig = new Rig()
  const { code, out, err } = await rig.script(
    `create-topic a\n\n# a comment\ndescribe-topic b\npublish a k "x y"\nit's\nconsume a --raw\nexit\nlist-topics\n`,
  )
  assert.equal(code, 1)
  assert.match(err, /UNKNOWN_TOPIC: line 4: /)
  assert.match(err, /USAGE: line 6: a ' is not closed/)
  assert.match(out, /x y\n$/)
  assert.equal(rig.client.closed, 1)
})

test('produce is refused in a script that is read from standard input', async () => {
  const { code, err } = await new Rig().script('produce t\nsecond line\n')
  assert.equal(code, 2)
  assert.match(err, /standard input holds the commands/)
})

test('--seeds takes a comma-separated list that replaces the default seed', async () => {
  const rig = new Rig()
  await rig.run(['list-topics'])
  await rig.run(['--seeds', 'a:1, b:2', 'list-topics'])
  assert.deepEqual(rig.seeds, [['127.0.0.1:2921'], ['a:1', 'b:2']])
})

test('--acks is passed to the producer, and is left unset when omitted', async () => {
  const rig = new Rig()
  await rig.run(['create-topic', 't', '--config', 'acks_default=1'])
  assert.equal(rig.client.created[0]?.policy?.acksDefault, '1')
  for (const command of [
    ['publish', 't', 'k', 'v'],
    ['produce', 't'],
  ]) {
    for (const acks of ['0', '1', 'all', undefined]) {
      const words = acks === undefined ? command : [...command, '--acks', acks]
      const { code, err } = await rig.run(words, Readable.from([Buffer.from('v\n')]))
      assert.equal(code, 0, err)
      assert.equal(rig.client.producers.at(-1)?.acks, acks)
    }
  }
})

test('--config rejects a setting that has its own option, and names that option', async () => {
  const rig = new Rig()
  for (const [setting, option] of [
    ['partitions=3', '--partitions 3'],
    ['ranges=2', '--ranges 2'],
    ['range_mode=fixed', '--mode fixed'],
  ] as const) {
    const { code, err } = await rig.run(['create-topic', 't', '--config', setting])
    assert.equal(code, 2)
    assert.ok(err.includes(option), err)
  }
})

test('eg-cli can-stop fails on any risk that the operator has not accepted, and other commands state the margin', async (t) => {
  const run = (kinds: readonly Risk['kind'][], ...words: string[]) => {
    const rig = new Rig()
    rig.client.brokers = [brokerInfo(1)]
    const admin = rig.client.admin()
    const risks = kinds.map((kind) => ({ kind, message: `${kind} at risk` }))
    const margin = {
      brokers: 2,
      zones: 3,
      survivesZone: true,
      isReduced: false,
      reason: '',
      voters: 5,
      movingShards: 0,
      keptVotes: 256,
      afterDrains: { brokers: 0, zones: 0, survivesZone: false, works: kinds.length === 0 },
      risks,
    }
    t.mock.method(rig.client, 'admin', () => ({
      ...admin,
      setBrokerRole: async () => {},
      describeMargin: async () => margin,
    }))
    return rig.run(words)
  }
  assert.deepEqual(await run([], 'can-stop', '1'), {
    code: 0,
    out: 'broker 1 can be stopped\n',
    err: '',
  })
  const refused = await run(['single-replica'], 'can-stop', '1', '--json')
  assert.deepEqual([refused.code, JSON.parse(refused.out).safe], [1, false])
  const lenient = ['can-stop', '1', '--ignore-single-replica']
  assert.equal((await run(['single-replica'], ...lenient)).code, 0)
  assert.match((await run(['unknown'], ...lenient)).err, /do not stop broker 1: unknown at risk/)
  assert.match((await run([], 'health')).out, /can lose any 2 brokers, or any one zone/)
  assert.match((await run(['metadata'], 'drain-broker', '1')).err, /has too few live brokers/)
  for (const line of ['drain-broker 1', 'remove-broker 1 --yes', 'describe-cluster'])
    assert.match(
      (await run([], ...line.split(' '))).err,
      /can lose no broker once.*in 256 shards/,
      line,
    )
})

test('eg-cli describe-cluster and can-stop name a degraded broker', async (t) => {
  const run = (...words: string[]) => {
    const rig = new Rig()
    rig.client.brokers = [brokerInfo(1), brokerInfo(2)]
    const admin = rig.client.admin()
    const message = 'broker 2 is degraded: slow syncs'
    t.mock.method(rig.client, 'admin', () => ({
      ...admin,
      describeCluster: async () => ({ ...(await admin.describeCluster()), underReplicated: 1 }),
      listAlerts: async () => [{ name: 'BrokerDegraded', subject: '2', message }],
      ...(words[0] === 'can-stop' && { describeMargin: async () => ({ risks: [] }) }),
    }))
    return rig.run(words)
  }
  const { out } = await run('describe-cluster')
  assert.deepEqual(out.match(/alive(, degraded)?/g), ['alive', 'alive, degraded'])
  assert.match(out, /not settled: .*broker 2 is degraded: slow syncs/)
  const { brokers } = JSON.parse((await run('describe-cluster', '--json')).out)
  assert.deepEqual([brokers[0].degraded, brokers[1].degraded], [false, true])
  assert.match((await run('can-stop', '1')).err, /broker 2 is degraded; writes will be slow/)
  assert.equal((await run('can-stop', '2')).err, '')
})

test('eg-cli finalize-upgrade asks first, its dry run fails unless all brokers are ready, and health mentions the hold', async (t) => {
  const run = async (levels: readonly number[], line: string) => {
    const rig = new Rig()
    const admin = rig.client.admin()
    const brokers = levels.map((level, i) => ({
      nodeNumber: i + 1,
      version: '',
      supportedLevel: level,
    }))
    const finalizeUpgrade = t.mock.fn(async () => ({ featureLevel: 3, brokers }))
    t.mock.method(rig.client, 'admin', () => ({
      ...admin,
      describeUpgrade: async () => ({ featureLevel: 2, brokers }),
      finalizeUpgrade,
    }))
    const { code, err } = await rig.run(line.split(' '))
    return { outcome: [code, finalizeUpgrade.mock.callCount()], err }
  }
  assert.deepEqual((await run([3, 3], 'finalize-upgrade')).outcome, [2, 0])
  assert.deepEqual((await run([3, 3], 'finalize-upgrade --dry-run')).outcome, [0, 0])
  assert.deepEqual((await run([3, 3], 'finalize-upgrade --yes')).outcome, [0, 1])
  for (const flag of ['--dry-run', '--yes']) {
    const { outcome, err } = await run([3, 0], `finalize-upgrade ${flag}`)
    assert.deepEqual(outcome, [1, 0])
    assert.match(err, /down or run an earlier release: 2/)
  }
  assert.match((await run([3, 3], 'health')).err, /the upgrade is not finalized/)
  assert.doesNotMatch((await run([3, 0], 'health')).err, /finalized/)
})

test('eg-cli describe-cluster is not settled while two live brokers advertise one address', async () => {
  const rig = new Rig()
  const { host, clientPort } = brokerInfo(1)
  rig.client.brokers = [brokerInfo(1), brokerInfo(2), { ...brokerInfo(3), host, clientPort }]
  assert.match(
    (await rig.run(['describe-cluster'])).out,
    /not settled: .*brokers 1, 3 all advertise/,
  )
})
