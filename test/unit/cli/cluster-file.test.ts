import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type ClusterFile, readClusterFile } from '../../../src/cli/apply/cluster-file.ts'
import { Faults } from '../../../src/cli/apply/faults.ts'
import { policyOf, showPolicyValue } from '../../../src/cli/commands/policy.ts'
import { QUOTA_LIMITS } from '../../../src/cli/commands/quota-limits.ts'
import { parsePattern, showPattern } from '../../../src/model/access/pattern.ts'
import { fc } from '../../support/fast-check.ts'

const SECRET = 'hunter2hunter2'

function read(text: string, directory: string = '.'): ClusterFile {
  return readClusterFile(
    text,
    { env: { APP_PASSWORD: SECRET, TOO_SHORT: 'x' }, directory },
    new Faults('f'),
  )
}

function policies(text: string): unknown {
  return Object.fromEntries(
    read(text).topics?.entries.map(({ name, policy }) => [name, policy]) ?? [],
  )
}

test('names stay as they are written, and defaults, anchors and merges apply', () => {
  const text = `topic_defaults: { partitions: 2, acks_default: 0 }
topics:
  007: &a { retention_ms: 1h, cleanup_policy: [delete, compact] }
  1e3: { <<: *a, partitions: 3, retention_ms: forever, protection: true }
  null:`
  const shared = { partitions: 2, acksDefault: '0' }
  const anchored = { ...shared, retentionMs: 3_600_000, cleanupPolicy: 'compact,delete' }
  assert.deepEqual(policies(text), {
    '007': anchored,
    '1e3': { ...anchored, partitions: 3, retentionMs: -1, protection: 'enabled' },
    null: shared,
  })
})

test('JSON, and any line ends, give the same', () => {
  for (const text of [
    '{\n\t"topics": {"t": {"partitions": 2.0}}\n}',
    'topics:\r\n  t:\r\n    partitions: 2\r\n',
    'topics:\r  t:\r    partitions: 2',
  ])
    assert.deepEqual(policies(text), { t: { partitions: 2 } })
})

const TOPIC = 'topics:\n  t:\n    '
const USER = 'users:\n  app:\n    '
const REFUSED: readonly (readonly [string, RegExp])[] = [
  ['', /f:1: the file has neither/],
  ['topic:\n  t:', /f:1: .*did you mean topics\?/],
  ['owns: a\ntopics:', /f:2: the section is empty/],
  ['topics:\n  - t', /f:1: topics needs keys and values/],
  ['topics:\n  t:\n  t:', /f:3: 't' is already on line 2/],
  ['topics:\n\tt:', /f:2: .*a tab/],
  ['topics: {}\n---\nusers: {}', /f:2: .*a second document/],
  ['topics:\n  a b:', /f:2: the topic name/],
  ['topics:\n  __eastguard_offsets:', /f:2: .*system topic/],
  ['owns: a-*\ntopics:\n  b:', /f:3: .*nothing in owns/],
  ['owns: a*b\ntopics: {}', /f:1: owns takes/],
  [`${TOPIC}partitons: 2`, /f:3: .*did you mean partitions\?/],
  [`${TOPIC}retention.bytes: 1G`, /f:3: .*whole topic and not each partition/],
  [
    `${TOPIC}partitions: 0\n    retention_ms: soon`,
    /f:3: partitions is 0.*\nf:4: 'soon' is not a value/,
  ],
  [`${TOPIC}retention_ms: 604800`, /f:3: .*Write 7d/],
  [`${TOPIC}retention_ms:`, /f:3: retention_ms needs a value/],
  [`${TOPIC}replication_factor: 1\n    min_insync_replicas: 2`, /f:2: t: min_insync_replicas is 2/],
  [`${TOPIC}replication_factor: 1\n    replication_mode: auto`, /f:2: .*the brokers set/],
  [`${USER}password: ${SECRET}`, /f:3: .*never the password itself/],
  [`${USER}password:${SECRET}`, /f:2: a user needs keys/],
  [`${USER}password: { env: ${SECRET} }`, /f:3: .*variable is not set/],
  [`${USER}password: { file: ${SECRET} }`, /f:3: .*file does not exist/],
  [`${USER}password: "${SECRET}`, /f:3: this is not valid YAML/],
  [`${USER}password: { env: NOT_SET }`, /f:3: .*NOT_SET is not set/],
  [`${USER}password: { env: TOO_SHORT }`, /f:3: .*8 to 1024/],
  [`${TOPIC}partitions:\u00A02`, /f:3: .*no-break space/],
  [`${USER}grants: { allow: consume, group: “g” }`, /f:3: .*curly quotes/],
  [`${USER}grants: { allow: consume, group: caf\uFFFD }`, /f:3: .*save the file as UTF-8/],
  [`${USER}locked: maybe`, /f:3: locked must be/],
  [`${USER}quota: { produce: fast }`, /f:3: produce: a size/],
  [`${USER}grants:\n      - { allow: write, topic: t }`, /f:4: 'write' is not an operation/],
  [`${USER}grants:\n      - { allow: produce, topics: t }`, /^[^\n]*f:4: .*did you mean topic\?$/],
  [`${USER}grants:\n      - allow: produce`, /f:4: a grant needs/],
  [`${USER}grants:\n      - { allow: produce, topic: *-x }`, /f:4: .*in quotes/],
  [`owns: a*\n${USER}grants:\n      - { allow: produce, topic: '*' }`, /f:5: .*outside owns/],
  [`owns: b*\n${USER}locked: true`, /f:4: .*can only give it grants/],
  ['users:\n  role:ops:\n    quota: { connections: 1 }', /f:2: a role has no quota/],
  ['users:\n  oidc:ann:\n    password: { env: APP_PASSWORD }', /f:3: .*cannot have a password/],
]

test('each fault is named with its line, and without a secret', () => {
  for (const [text, expected] of REFUSED)
    assert.throws(
      () => read(text),
      (error: Error) => {
        assert.match(error.message, expected)
        return !(error.message + JSON.stringify(error)).includes(SECRET)
      },
      text,
    )
})

test('a password file is found beside the cluster file, and loses its line break', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'cluster-file-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'app.txt'), `${SECRET}\r\n`)
  assert.equal(
    read(`${USER}password: { file: app.txt }`, directory).users?.entries[0]?.password?.(),
    SECRET,
  )
})

test('a size, a quota and the name in a grant are shown in a form that sets the same again', () => {
  assert.deepEqual(
    [1e9, 1_500_001, 1.5 * 2 ** 20].map((bytes) => showPolicyValue('retentionBytes', bytes)),
    ['1 GB', '1500001 B', '1.5 MiB'],
  )
  const { produce } = QUOTA_LIMITS
  assert.equal(produce.show(produce.read('unlimited')), 'exempt')
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 2 ** 50 }), (bytes) => {
      const shown = showPolicyValue('retentionBytes', bytes)
      assert.deepEqual(policyOf([`retention_bytes=${shown}`]), { retentionBytes: bytes })
      assert.equal(produce.read(String(produce.show(bytes))), bytes)
    }),
  )
  const names = fc.string({ unit: fc.constantFrom('a', '*', '\\') })
  fc.assert(
    fc.property(names, fc.boolean(), (name, prefix) =>
      assert.deepEqual(parsePattern(showPattern({ name, prefix })), { name, prefix }),
    ),
  )
})
