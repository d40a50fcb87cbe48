import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { DecoderChild, nodeFlags } from '../../../../src/io/schemas/child.ts'
import { framed, orderJson, orderWriter } from '../../../support/schema-records.ts'
import { startSchemaRegistry } from '../../../support/schema-registry.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { Decoding, PROGRAM } from './rig.ts'

const registry = await startSchemaRegistry()
const order = orderWriter(registry)
const dir = realpathSync(tempDir('decoder'))
after(() => registry.stop())

/** A program that starts as the decoder does, and runs `onBatch` for each batch. */
function standIn(name: string, onBatch: string): string {
  const path = join(dir, `${name}.cjs`)
  writeFileSync(path, `console.log('.'); process.stdin.once('data', () => { ${onBatch} })`)
  return path
}

test('a value that exhausts the process costs only that value', async () => {
  // Each level holds the one below twice, and takes no bytes.
  let schema: unknown = { type: 'record', name: 'L0', fields: [] }
  for (let i = 1; i <= 40; i++) {
    const fields = [schema, `L${i - 1}`].map((type, at) => ({ name: `f${at}`, type }))
    schema = { type: 'record', name: `L${i}`, fields }
  }
  const bomb = framed(registry.add('bomb', { schema: JSON.stringify(schema) }))
  using decoding = new Decoding(registry)
  const [first, second, third] = await decoding.all([order(1), bomb, order(3)])
  assert.deepEqual([first, third], [orderJson(1), orderJson(3)])
  assert.match(second ?? '', /^! the decoder (needed more than 128 MiB|took more than 3 s)$/)
})

test('a process that hangs is killed', async () => {
  using decoding = new Decoding(registry, standIn('hangs', 'for (;;);'))
  assert.equal(await decoding.one(order(1)), '! the decoder took more than 3 s')
})

test('a missing program fails each value with the reason', async () => {
  using decoding = new Decoding(registry, join(dir, 'missing.js'))
  const reason = '! the decoder cannot be started (ENOENT)'
  assert.deepEqual(await decoding.all([order(1), null, order(2)]), [reason, 'bytes', reason])
})

test('the process has no environment and no permissions, and is stopped when idle', async (t) => {
  const report = `JSON.stringify([process.env.PATH, ...['fs.read', 'fs.write', 'child', 'worker'].map((scope) => process.permission.has(scope))])`
  t.mock.timers.enable({ apis: ['setTimeout'] })
  // The mocked deadline does not keep this process running.
  const keepAlive = setInterval(() => {}, 1000)
  t.after(() => clearInterval(keepAlive))
  const child = await DecoderChild.start(
    standIn('reports', `console.log('+' + ${report} + '\\n.')`),
  )
  assert.ok(child instanceof DecoderChild)
  assert.deepEqual(await child.run([{ kind: 'forget' }]), ['+[null,false,false,false,false]'])
  t.mock.timers.tick(30_000)
  assert.equal(child.endReason, 'the decoder was idle')
})

test('the process ends when its input closes, as it does when the parent dies', () => {
  const { status, stdout } = spawnSync(process.execPath, [...nodeFlags(PROGRAM), PROGRAM], {
    input: '',
  })
  assert.deepEqual([status, String(stdout)], [0, '.\n'])
})

test('only the decoder process has the libraries that generate code', () => {
  const generator = /\/(avsc|protobufjs|schemas\/formats)\//
  assert.match(readFileSync(PROGRAM, 'utf8'), generator)
  // The files of the broker, eg-cli and the SDK, with the sources of each.
  const bundles = JSON.parse(readFileSync('build/bundles.json', 'utf8')) as Record<
    string,
    { inputs: object }
  >
  const sources = Object.values(bundles).flatMap(({ inputs }) => Object.keys(inputs))
  assert.ok(sources.some((source) => source.endsWith('schemas/registry-decoder.js')))
  assert.deepEqual(
    sources.filter((source) => generator.test(source)),
    [],
  )
})
