import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { clusterKeyReader } from '../../../../src/app/config/cluster-key.ts'
import { type ConfigInputs, loadConfig } from '../../../../src/app/config/load.ts'
import { utf8 } from '../../../../src/base/bytes.ts'
import { faultOf } from '../../../support/config-fault.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const KEY = 'kept for ourselves'
const NEXT = 'what comes after it'
const SHORT = 'fifteen letters'

/** A machine with one file, and with eastguard.yaml when that is it. */
function holding(text: string, path: string = 'key'): Pick<ConfigInputs, 'readFile'> {
  return { readFile: (asked) => (asked === path ? text : undefined) }
}

const FILE = { cluster_key_file: 'key' }

test('a cluster key is read from the environment, the config file or a key file with several keys', () => {
  assert.deepEqual(loadConfig({}).clusterKeys, [])
  const env = { EASTGUARD_CLUSTER_KEY: KEY }
  assert.deepEqual(loadConfig({ env }).clusterKeys, [utf8(KEY)])
  const yaml = holding(`cluster_key: ${KEY}`, 'eastguard.yaml')
  assert.deepEqual(loadConfig(yaml).clusterKeys, [utf8(KEY)])
  const one = loadConfig({ flags: FILE, ...holding(`${KEY}\n`) })
  assert.deepEqual(one.clusterKeys, [utf8(KEY)])
  const two = loadConfig({ flags: FILE, ...holding(`\r\n ${NEXT}\r\n\r\n${KEY}`) })
  assert.deepEqual(two.clusterKeys, [utf8(NEXT), utf8(KEY)])
})

const GENERATED = `${'c2VjcmV0'.repeat(5)}abc=`
const COMMENTS = [
  `#${GENERATED}`,
  `//${GENERATED}`,
  `////${GENERATED}`,
  `//${'ab'.repeat(32)}`,
  `;${GENERATED}`,
  `\u200b# ${GENERATED}`,
  '// production key',
  '/* production key */',
  '#old',
]

test('a comment in the key file is no key, at the start or at a reload', async () => {
  const path = join(tempDir('key'), 'key')
  const text = [KEY, ...COMMENTS, NEXT].join('\n')
  writeFileSync(path, text)
  const loaded = loadConfig({ flags: { cluster_key_file: path }, ...holding(text, path) })
  assert.deepEqual([loaded.clusterKeys, loaded.warnings], [[utf8(KEY), utf8(NEXT)], []])
  const reload = clusterKeyReader(loaded.config, [], { warn: assert.fail }) ?? assert.fail()
  assert.deepEqual(await reload(), loaded.clusterKeys)
  writeFileSync(path, `#${KEY}\n${NEXT}`)
  await assert.rejects(reload(), /line 1 .* comment before the first key/)
})

test('a comment before the first key is refused, even if the broker has run before', () => {
  const dir = tempDir('key')
  writeFileSync(join(dir, 'node.json'), '{}')
  for (const comment of COMMENTS) {
    const fault = faultOf({ flags: { ...FILE, data_dir: dir }, ...holding(`\n${comment}\n${KEY}`) })
    assert.match(fault, /line 2 .* comment before the first key.*rotate first/)
    assert.ok(!fault.includes(GENERATED))
  }
})

test('a generated key may begin with two slashes', () => {
  for (const bytes of [16, 24, 32, 48]) {
    const key = Buffer.alloc(bytes, 'ffff0102', 'hex').toString('base64')
    assert.ok(key.startsWith('//'))
    assert.deepEqual(loadConfig({ flags: FILE, ...holding(key) }).clusterKeys, [utf8(key)])
  }
})

test('a key that was probably mistyped stays as it is, with one warning that gives only its number', async () => {
  const path = join(tempDir('key'), 'key')
  const load = (text: string) =>
    loadConfig({ flags: { cluster_key_file: path }, ...holding(text, path) })
  const old = 'c2VjcmV0'.repeat(4)
  for (const [line, cause] of [
    [`${old} # retired`, /end with a comment/],
    [`${NEXT}\r${old}`, /CR line ends/],
    [`${old}\u200b`, /invisible/],
    [`"${old}"`, /in quotes/],
  ] as const) {
    const text = `${KEY}\n\n${line}\r`
    writeFileSync(path, text)
    const { config, clusterKeys, warnings } = load(text)
    assert.deepEqual(clusterKeys, [utf8(KEY), utf8(line)])
    assert.match(warnings.join(), /^line 3 of /)
    assert.match(warnings.join(), cause)
    assert.ok(!warnings.join().includes(old.slice(0, 8)))

    const logged: string[] = []
    const reload = clusterKeyReader(config, [utf8(KEY)], { warn: (each) => void logged.push(each) })
    assert.deepEqual([await reload?.(), await reload?.()], [clusterKeys, clusterKeys])
    assert.deepEqual(logged, warnings)
  }
  assert.deepEqual(load(`${KEY}\r\n//${'a'.repeat(41)}=\r\n${old}#1\r`).warnings, [])
})

test('errors about a cluster key do not reveal the key', () => {
  const messages = [
    faultOf({ flags: { cluster_key: SHORT } }),
    faultOf({ flags: FILE, ...holding(`${KEY}\n${SHORT}`) }),
    faultOf({ flags: { ...FILE, cluster_key: KEY }, ...holding(NEXT) }),
    faultOf({ env: { EASTGUARD_CLUSTERKEY: KEY } }),
    faultOf({ given: { cluster_key: [KEY] } }),
    faultOf(holding(`cluster_ky: ${KEY}`, 'eastguard.yaml')),
    faultOf(holding(`cluster_key: [${KEY}`, 'eastguard.yaml')),
  ]
  for (const message of messages) {
    for (const secret of [KEY, NEXT, SHORT]) assert.ok(!message.includes(secret), message)
  }
  assert.match(messages[0] ?? '', /less than 16 characters/)
})

test('a cluster key file must exist, be readable and hold one to four keys', () => {
  assert.match(
    faultOf({ flags: FILE, readFile: () => undefined }),
    /\(cluster_key_file\) does not exist/,
  )
  assert.match(faultOf({ flags: FILE }), /set cluster_key instead/)
  assert.match(faultOf({ flags: FILE, ...holding(' \n\n') }), /0 lines with keys/)
  const five = Array.from({ length: 5 }, () => KEY).join('\n')
  assert.match(faultOf({ flags: FILE, ...holding(five) }), /5 lines with keys/)
  const readFile = (path: string): string | undefined => {
    if (path === 'key') throw new Error('EACCES: permission denied')
    return undefined
  }
  assert.match(faultOf({ flags: FILE, readFile }), /cannot be read: EACCES/)
})

test('listening beyond loopback without a cluster key causes a warning', () => {
  const host = { host: '0.0.0.0', auth: 'off' }
  const warned = (inputs: ConfigInputs): boolean =>
    loadConfig(inputs).warnings.some((line) => line.includes('no cluster key'))
  assert.ok(warned({ flags: host }))
  assert.ok(!warned({ flags: { ...host, cluster_key: KEY } }))
  assert.ok(!warned({}))
})
