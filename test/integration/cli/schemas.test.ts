// `consume --schema-registry` against an embedded broker.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { mayHoldSecret } from '../../../src/cli/credentials.ts'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'
import { numbers } from '../../support/groups/records.ts'
import { framed, orderJson, orderWriter } from '../../support/schema-records.ts'
import { startSchemaRegistry } from '../../support/schema-registry.ts'
import { tempDir } from '../../support/temp-dir.ts'

test('consume with a schema registry', async (t) => {
  const registry = await startSchemaRegistry({ login: 'ann:hunter2/@' })
  const dir = tempDir('schemas')
  t.after(() => registry.stop())
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const rig = new Rig()
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
  const run = (line: string, input?: string) =>
    rig.run(
      line.split(' '),
      input === undefined ? undefined : Readable.from([Buffer.from(input, 'latin1')]),
    )
  const flag = `--schema-registry ${registry.url.replace('//', '//ann:hunter2%2F%40@')}`
  const order = orderWriter(registry)
  const text = registry.add('t-key', { schema: '"string"' })
  for (const topic of ['t', 'copy', 'many'])
    await client.admin().createTopic(topic, { policy: { partitions: 1 } })
  await using producer = client.producer()
  for (const [key, value] of [
    [framed(text, [2], 'k'), order(1, 'OPEN', '\x1b\u202e')],
    ['plain', 'text'],
    [framed(text, [2], 'k'), null],
    [null, framed(77, [0xff])],
  ] as const)
    await producer.send({ topic: 't', key, value })
  const json = '{"id":1,"city":"\\u001b\\u202e","state":"OPEN"}'

  await t.test('each record is shown, as JSON or as bytes with the reason', async () => {
    const { code, out, err } = await run(`consume t ${flag}`)
    assert.equal(code, 0, err)
    const note = 'value not decoded with schema 77: the registry has no such schema'
    assert.deepEqual(out.replace(/^\S+ +\S+ +/gm, '').split('\n'), [
      `"k"  ${json}`,
      'plain  text',
      '"k"  -',
      `-  base64:AAAAAE3/  (${note})`,
      '',
    ])
    assert.match(err, new RegExp(`0:3: ${note}\n.*1 record could not be decoded`))
    assert.equal((await run(`consume t -n 2 --raw ${flag}`)).out, `${json}\ntext\n`)
    assert.equal((await run(`consume t -n 1 -f %k=%s ${flag}`)).out, `"k"=${json}`)
  })

  await t.test('--json adds fields, and produce writes the same bytes back', async () => {
    const { out } = await run(`consume t --json ${flag}`)
    const plain = (await run('consume t --json')).out
    assert.ok(
      out.includes(
        `"key_schema_id":2,"key_decoded":"k","value_schema_id":1,"value_decoded":${json}}`,
      ),
    )
    assert.match(out, /"value_schema_id":77,"value_decode_error":"the registry has no such schema"/)
    assert.equal(out.replace(/,"(key|value)_schema_id".*/g, '}'), plain)
    assert.equal((await run('produce copy --jsonl', out)).code, 0)
    assert.equal((await run('consume copy --json')).out.replaceAll('"copy"', '"t"'), plain)
  })

  await t.test('a password comes from a file too, and is never printed', async () => {
    const file = join(dir, 'password')
    writeFileSync(file, '\ufeffhunter2/@\r\n')
    const login = `--schema-registry-user ann --schema-registry-password-file ${file}`
    const { out } = await run(`consume t -n 1 --raw --schema-registry ${registry.url} ${login}`)
    assert.equal(out, `${json}\n`)
    for (const [line, cause] of [
      [`consume t ${flag.replace('ann', 'bob')}`, /\(401\)/],
      [`consume t ${flag.replace('%2F', '/')}`, /percent-encoded/],
      [`consume t ${flag.replace('y ', 'y-url=')}`, /unknown option/],
      [`consume t ${flag.replace('--schema-registry ', '')}`, /is not earliest/],
    ] as const) {
      const { out, err } = await run(line)
      assert.match(err, cause)
      assert.doesNotMatch(out + err, /hunter2/)
      assert.ok(mayHoldSecret(line))
    }
  })

  await t.test('a group reads many records in order, and commits what it has shown', async () => {
    const ids = numbers(5000)
    await Promise.all(
      ids.map((id) => producer.send({ topic: 'many', key: order(-id), value: order(id) })),
    )
    const first = await run(`consume many -g g -n 1500 --raw ${flag}`)
    const rest = await run(`consume many -g g --raw ${flag}`)
    assert.equal(first.out + rest.out, ids.map((id) => `${orderJson(id)}\n`).join(''))
  })
})
