// Options of produce and consume, profiles and completion, against an embedded broker.

import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import Module from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { compileFormat } from '../../../src/cli/commands/record-format.ts'
import { withProfile } from '../../../src/cli/profiles.ts'
import { type ConsumerOptions, EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { within } from '../../support/time.ts'

const broker = await startBroker()
const directory = tempDir('recipes')
after(() => broker[Symbol.asyncDispose]())
const rig = new Rig()
rig.connect = () => new EastGuard({ seeds: [broker.address] })

async function cli(line: string, input: string | Buffer = '', exit = 0): Promise<string> {
  const { code, out, err } = await rig.run(line.split(' '), Readable.from([Buffer.from(input)]))
  assert.equal(code, exit, err)
  return Buffer.from(exit === 0 ? out : err, 'latin1').toString()
}

function jsonLines(records: readonly object[]): string {
  return records.map((record) => `${JSON.stringify(record)}\n`).join('')
}

test('-K splits at the first separator, -H adds headers, and -f prints them', async () => {
  await cli('create-topic kv -p 2 -r 1')
  await cli('produce kv -p 1 -K: -H a=1:2 -H b:x=y', '\uFEFFk:v:w\r\n\r\n:é\n')
  assert.equal(
    await cli('consume kv -f %t/%p/%o|%k|%K|%s|%S|%h|%%\\n'),
    'kv/1/0|k|1|v:w|3|a=1:2,b=x=y|%\nkv/1/1||-1|é|2|a=1:2,b=x=y|%\n',
  )
  await cli('publish kv k v -p 0 -H c=3')
  assert.match(await cli('consume kv -p 0 --headers'), / {2}k {2}v {2}c=3\n$/)
  assert.match(await cli('produce kv -K:', 'a:b\nc\n', 2), /line 2 has no ':'/)
  assert.match(await cli('consume kv -f %x', '', 2), /'%x' is not one of/)
})

test('an output format escapes control characters only when printing to a terminal', () => {
  const value = Buffer.from('\x1b[2J')
  const record = {
    topic: 't',
    partition: 0,
    offset: 0,
    timestamp: 0,
    key: null,
    value,
    headers: [],
  }
  assert.deepEqual(compileFormat('%s', false)([record]), value)
  assert.deepEqual(compileFormat('%s\\n', true)([record]), Buffer.from('\\x1b[2J\n'))
})

test('--jsonl round-trips consume --json, also when saved as UTF-16 with CRLF', async () => {
  const headers = [
    { key: 'h', value: null },
    { key: 'h', value_base64: '/w==' },
  ]
  const text = jsonLines(
    [
      { key: 'é', value: '\uFEFFa\nb😀', headers },
      { key_base64: 'gA==', value: null, headers: [] },
      { key: '', value: '', headers: [] },
      { key: null, value_base64: '/wAK', headers: [] },
    ].map((rest, offset) => ({
      topic: 'copy',
      partition: 2,
      partition_count: 3,
      offset,
      timestamp_ms: 9,
      ...rest,
    })),
  )
  const parsed = (lines: string): unknown => JSON.parse(`[${lines.trim().replaceAll('\n', ',')}]`)
  for (const input of [text, Buffer.from(`\uFEFF${text}\n`.replaceAll('\n', '\r\n'), 'utf16le')]) {
    await cli('create-topic copy -p 3')
    await cli('produce copy --jsonl', input)
    assert.deepEqual(parsed(await cli('consume copy --json')), parsed(text))
    await cli('delete-topic copy --yes')
  }
})

test('an invalid JSON line is refused with its number and cause', async () => {
  await cli('create-topic bad -p 1')
  for (const [line, cause] of [
    ['{', 'one complete JSON object'],
    ['7', 'must be an object'],
    ['{"key":"k"}', 'value is missing'],
    ['{"id":1}', "no field 'id'"],
    ['{"value_base64":1}', 'must be a string'],
    ['{"value":"\\ud800"}', 'unpaired surrogate'],
    ['{"value_base64":"a!b"}', 'not valid base64'],
    ['{"value":"","timestamp_ms":"1"}', 'whole number'],
    ['{"value":"","partition":1}', '--repartition'],
  ]) {
    assert.match(await cli('produce bad --jsonl', `\n${line}`, 2), new RegExp(`line 2: .*${cause}`))
  }
  await cli('produce bad --jsonl --repartition', '{"value":"v","partition":1,"headers":{"a":"b"}}')
  assert.equal(await cli('consume bad -f %s%h'), 'va=b')
  const seconds = Readable.from(['{"value":"","timestamp_ms":1700000000}'])
  assert.match((await rig.run(['produce', 'bad', '--jsonl'], seconds)).err, /line 1: .* in 1970/)
})

test('consume --last and --until limit the records read from each partition', async () => {
  const start = Date.now() - 60_000
  await cli('create-topic window -p 3')
  for (const values of ['0123', '4567', '89']) {
    const records = values.split('').map((value) => ({
      value,
      partition: Number(value) % 2,
      timestamp_ms: start + Number(value),
    }))
    await cli('produce window --jsonl', jsonLines(records))
  }
  const read = async (options: string): Promise<string> =>
    (await cli(`consume window ${options} -f %s`)).split('').sort().join('')
  assert.equal(await read('--last 2'), '6789')
  assert.equal(await read('-o -2'), '6789')
  assert.equal(await read('--last 99 -p 1'), '13579')
  assert.equal(await read(`--until @${start}`), '')
  assert.equal(await read(`@${start + 1} 99 --until @${start + 5}`), '1234')
  assert.equal(await read(`--last 1 --until ${start + 5}`), '34')
  assert.equal(await read('--until now'), '0123456789')
  assert.match(await cli('consume window latest --last 1', '', 2), /cannot be combined/)
  assert.match(await cli('consume window --until now --group g', '', 2), /cannot be used with/)
})

test('a connection profile overrides the connection environment variables', async () => {
  const path = join(directory, 'profiles.yaml')
  const env = { EASTGUARD_PROFILES_FILE: path, EASTGUARD_TOKEN: 'of-another-cluster' }
  const profile = (text: string): ReturnType<typeof withProfile> => {
    writeFileSync(path, text)
    return withProfile('a', env)
  }
  const found = await profile('a:\n  seeds: [x:1, y:2]\n  tls-ca-file: ca.pem\n')
  assert.equal(found['EASTGUARD_SEEDS'], 'x:1,y:2')
  assert.equal(found['EASTGUARD_CLIENT_TLS_CA_FILE'], join(directory, 'ca.pem'))
  assert.equal(found['EASTGUARD_TOKEN'], undefined)
  await assert.rejects(profile('b:\n  seeds: x:1'), /no profile 'a'.*it has: b/)
  await assert.rejects(profile('a:\n  password: p'), /unknown key 'password'/)
  await assert.rejects(profile('a:\n  user: u'), /has no seeds/)
  await assert.rejects(profile('a:\n  user: 007'), /put it in quotes/)

  await profile(`a:\n  seeds: ${broker.address}`)
  const words = ['build/bin/eg-cli.js', 'create-topic', 'by-profile', '--profile', 'a']
  await promisify(execFile)(process.execPath, words, { env })
  assert.match(await cli('list-topics'), /by-profile/)
})

test("the compile cache is in the user's own folder, and the command works without one", async (t) => {
  const home = mkdtempSync(join(tmpdir(), 'eastguard-home-'))
  t.after(() => rmSync(home, { recursive: true }))
  for (const env of [{ HOME: home }, { HOME: '/dev/null' }, {}])
    await promisify(execFile)(process.execPath, ['build/bin/eg-cli.js', '--version'], { env })
  assert.equal(existsSync(join(home, '.cache/eastguard')), 'enableCompileCache' in Module)
})

test('the bash completion script completes commands, options and choices', async () => {
  const script = await cli('completion bash')
  const complete = (line: string): string => {
    const call = `COMP_WORDS=(eg-cli ${line}); COMP_CWORD=${line.split(' ').length}; _eg_cli`
    const input = `${script}\n${call}; echo "\${COMPREPLY[*]}"`
    return execFileSync('bash', { input, encoding: 'utf8' }).trim()
  }
  assert.equal(complete('--json consu'), 'consume')
  assert.equal(complete('consume produce --unt'), '--until')
  assert.equal(complete('perf produce t --codec z'), 'zstd')
  assert.equal(complete("consume t -p ''"), complete("consume t --partition ''"))
})

test('consume returns every key if the topic is compacted mid-read, and fails with --until', async () => {
  await cli('create-topic overtaken -p 1 --config cleanup_policy=compact')
  const overwrite = (): Promise<string> => cli('produce overtaken -K:', 'a:1\nb:2\n')
  const slow = new Rig()
  slow.connect = () => {
    const client = new EastGuard({ seeds: [broker.address] })
    const open = client.consumer.bind(client)
    return Object.assign(client, {
      consumer(options: ConsumerOptions) {
        const consumer = open(options)
        consumer.pause()
        void (async () => {
          await within(60_000, 'an assignment', () => consumer.partitions().length > 0)
          await overwrite()
          await cli('compact overtaken')
          consumer.resume()
        })()
        return consumer
      },
    })
  }
  await overwrite()
  const whole = await slow.run('consume overtaken -f %o%k'.split(' '))
  assert.deepEqual([whole.code, whole.out], [0, '2a3b'])
  const bounded = await slow.run('consume overtaken --until now'.split(' '))
  assert.notEqual(bounded.code, 0)
  assert.match(bounded.err, /compacted during the read/)
  assert.equal(await cli('consume overtaken --until now -f %o%k'), '4a5b')
})
