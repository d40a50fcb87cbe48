import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { POLICY_ROWS, type PolicyInput, type TopicPolicy } from '../../../src/model/topic/policy.ts'
import { effectiveValue } from '../../../src/model/topic/policy-keys.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { apply, assertSettled, exported } from '../../support/cli/apply.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const UNDO = { undoWindowMs: 3_600_000 }

async function policyOf(c: Cluster, name: string): Promise<TopicPolicy> {
  return (await c.admin.describeTopic(name)).policy
}

test('a dry run prints the plan, a run applies it, and a second one changes nothing', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('old', { policy: { partitions: 1, tier: 'low' } })
    const file =
      'topics:\n  new: { partitions: 2, retention_bytes: 1GB }\n  old: { partitions: 3, retention_ms: 30d }'
    const plan = `create topic new
  partitions: 2
  retention_bytes: 1 GB
change topic old
  partitions: 1 -> 3
  retention_ms: 7 d -> 30 d
  some keys go to other partitions from now on
`
    assert.equal((await apply(c, file, '--dry-run')).out, `${plan}dry run: 2 changes not applied\n`)
    const { changes } = JSON.parse((await apply(c, file, '--dry-run --json')).out) as {
      changes: unknown[]
    }
    assert.deepEqual(changes[0], {
      action: 'create',
      kind: 'topic',
      name: 'new',
      needs_confirmation: false,
      policy: { partitions: 2, retention_bytes: 1e9 },
    })
    assert.deepEqual(await c.admin.listTopics(), ['old'])
    assert.equal((await apply(c, file)).out, `${plan}applied 2 changes\n`)
    const { partitions, retentionMs, tier } = await policyOf(c, 'old')
    assert.deepEqual([partitions, retentionMs, tier], [3, 30 * 86_400_000, 'low'])
    await assertSettled(c, file)
  }))

test('all that the brokers would refuse is named before anything changes', () =>
  simulate(unsecured(1, UNDO), async (c) => {
    const existing: Record<string, PolicyInput> = {
      wide: { partitions: 4 },
      safe: { protection: true },
      table: { cleanupPolicy: 'compact' },
      sized: { retentionScope: 'range', retentionBytes: 2 ** 20 },
      auto: {},
      gone: {},
    }
    for (const [name, policy] of Object.entries(existing))
      await c.admin.createTopic(name, { policy: { partitions: 1, ...policy } })
    await c.admin.deleteTopic('gone')
    const file = `topics:
      fine:
      wide: { partitions: 2 }
      safe: { retention_ms: 1h, protection: false }
      table: { partitions: 2 }
      sized: { partitions: 2, retention_bytes: 1MiB }
      auto: { range_mode: fixed }
      gone:
      copies: { replication_factor: 3 }
users: { app: }`
    const { code, err } = await apply(c, file, '--yes')
    assert.equal(code, 1)
    for (const fault of [
      /:3: .*cannot fall/,
      /:4: .*protected/,
      /:5: .*--move-keys/,
      /:6: .*write retention_bytes: 2.0 MiB/,
      /:7: .*range_mode/,
      /:8: .*undo gone/,
      /:9: .*3 replicas/,
      /:10: .*auth: off/,
    ])
      assert.match(err, fault)
    assert.ok(!(await c.admin.listTopics()).includes('fine'))
  }))

test('records go only with a preview and consent, and --prune stays within owns', () =>
  simulate(unsecured(1, UNDO), async (c) => {
    for (const name of ['a-kept', 'a-old', 'b-other']) await filledTopic(c, name, 5)
    const file = 'owns: a-*\ntopics:\n  a-kept:'
    assertEnded(await apply(c, file, '--yes'), 0, /kept without --prune: topic a-old\nnothing/)
    assertEnded(await apply(c, 'topics: {}', '--prune --yes'), 2, /what it owns/)
    assertEnded(
      await apply(c, file, '--prune'),
      2,
      /delete topic a-old\n {2}a-old has 5 records[^]*add --yes/,
    )
    assertEnded(
      await apply(c, `${file} { retention_ms: 1h }`),
      2,
      /once it is 1 h old[^]*add --yes/,
    )
    await c.admin.alterTopic('a-old', { protection: true })
    assertEnded(await apply(c, file, '--prune --yes'), 1, /TOPIC_PROTECTED: .*'a-old' is protected/)
    await c.admin.alterTopic('a-old', { protection: false })
    assert.equal((await c.admin.listTopics()).length, 3)
    assertEnded(await apply(c, file, '--prune --yes'), 0, /list-removals/)
    assert.deepEqual(await c.admin.listTopics(), ['a-kept', 'b-other'])
    await c.admin.undoRemoval('a-old')

    await c.client
      .consumer({ group: 'g', topic: 'a-kept', stopAtEnd: true })
      .run({ eachRecord: () => {} })
    const system = (await c.admin.listTopics({ internal: true })).filter((name) =>
      name.startsWith('__'),
    )
    assert.ok(system.length > 0)
    assertEnded(await apply(c, "owns: '*'\ntopics: {}", '--prune --yes'), 0, /applied 3 changes/)
    assert.deepEqual(await c.admin.listTopics({ internal: true }), system)
  }))

test('a no, or a topic that is replaced or changed during the question, removes nothing', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'apply-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'cluster.yaml')
  writeFileSync(path, 'owns: t\ntopics: {}')
  return simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t')
    const line = ['apply', '-f', path, '--prune']
    assertEnded(await runCli(c, line, { confirm: async () => false }), 1, /nothing was changed/)
    const confirm = async (): Promise<boolean> => {
      await c.admin.deleteTopic('t')
      await filledTopic(c, 't', 1)
      return true
    }
    assertEnded(await runCli(c, line, { confirm }), 1, /could not delete topic t: .* created again/)
    assert.deepEqual(await c.admin.listTopics(), ['t'])

    await c.admin.createTopic('t2')
    writeFileSync(
      path,
      'owns: t*\ntopics: { t: { retention_ms: 7d, deduplication_window_ms: 1h } }',
    )
    const raise = () => c.admin.alterTopic('t', { retentionMs: -1 }).then(() => true)
    const ran = await runCli(c, line, { confirm: raise })
    assertEnded(ran, 1, /the policy of 't' has changed/)
    assert.doesNotMatch(ran.out + ran.err, /-> id/)
    assert.equal((await policyOf(c, 't')).retentionMs, -1)
  })
})

test('an interrupted run is finished by the next', () =>
  simulate(unsecured(1), async (c) => {
    const file = `topic_defaults: { partitions: 1 }\ntopics:\n${Array.from({ length: 80 }, (_, i) => `  t${i}:`).join('\n')}`
    const interrupt = new AbortController()
    const first = apply(c, file, '', { signal: interrupt.signal })
    while ((await c.admin.listTopics()).length === 0) await c.sleep(1)
    interrupt.abort()
    assertEnded(await first, 130, /the same command continues it/)
    assertEnded(await apply(c, file), 0, /applied \d+ changes/)
    assert.equal((await c.admin.listTopics()).length, 80)
    await assertSettled(c, file)
  }))

test('keys that the brokers change along with others settle too', () =>
  simulate(unsecured(1, { defaultReplicationFactor: 3 }), async (c) => {
    const sized = (partitions: number): string =>
      `topics:\n  s: { partitions: ${partitions}, ranges: ${partitions}, retention_scope: range, retention_bytes: ${partitions}MiB }`
    for (const file of [
      sized(2),
      sized(4),
      'topics: { t: { segment_ms_mode: adaptive } }',
      'topics: { t: { segment_ms: 2h, segment_ms_mode: adaptive } }',
      'topics: { t: { replication_factor: 1 } }',
    ]) {
      assertEnded(await apply(c, file), 0, /applied 1 change/)
      await assertSettled(c, file)
    }
    assert.equal(
      (await policyOf(c, 't')).loweredDefaults,
      'none',
      'the replicas stay as in the file',
    )
    const fewer = sized(4).replace('ranges: 4', 'ranges: 2')
    assertEnded(await apply(c, fewer), 1, /write ranges: 4/)
    assertEnded(await apply(c, sized(6).replace('ranges: 6', 'ranges: 4')), 1, /write ranges: 6/)
    const fixed = (partitions: number, ranges: number): string =>
      `topics: { f: { range_mode: fixed, partitions: ${partitions}, ranges: ${ranges} } }`
    assertEnded(await apply(c, fixed(6, 2)), 0, /applied 1 change/)
    assertEnded(await apply(c, fixed(12, 3)), 0, /ranges: 2 -> 3/)
    await assertSettled(c, fixed(12, 3))
  }))

/** A topic for each key with awkward values, and with each choice that works on one broker. */
function awkwardPolicies(): PolicyInput[] {
  const skipped = [
    'ranges',
    'replicationFactor',
    'minInsyncReplicas',
    'remoteStorage',
    'loweredDefaults',
  ]
  return POLICY_ROWS.filter(({ property }) => !skipped.includes(property)).flatMap((row) => {
    if ('choices' in row) return row.choices.map((choice) => ({ [row.property]: choice }))
    if (row.type === 'ratio') return [{ [row.property]: 1e-7 }]
    const largest = row.property === 'partitions' ? 5 : (row.max ?? Number.MAX_SAFE_INTEGER)
    const values = [row.min + 1, largest, ...(row.unlimited ? [-1] : [])]
    return values.map((value) => ({
      [row.property]: row.type === 'duration' && value > 0 ? `${value}ms` : value,
    }))
  })
}

test('an export changes nothing, and gives an empty cluster the same value of every key', async () => {
  const valuesOf = async (c: Cluster): Promise<unknown> =>
    (await c.admin.describeTopics()).map(({ name, policy }) => [
      name,
      POLICY_ROWS.map((row) => effectiveValue(policy, row)),
    ])
  let [file, values]: [string, unknown] = ['', undefined]
  await simulate(unsecured(1, { defaultReplicationFactor: 3 }), async (c) => {
    for (const [i, policy] of awkwardPolicies().entries())
      await c.admin.createTopic(`0${i}`, { policy: { partitions: 1, ...policy } })
    for (const name of ['__proto__', 'true'])
      await c.admin.createTopic(name, {
        policy: { partitions: 2, ranges: 2, replicationFactor: 1 },
      })
    await c.admin.addPartitions('true', 3)
    file = await exported(c)
    values = await valuesOf(c)
    await assertSettled(c, file)
    await assertSettled(c, await exported(c, '--json'))
  })
  await simulate(unsecured(1, { defaultReplicationFactor: 3 }), async (c) => {
    assertEnded(await apply(c, file), 0, /applied/)
    assert.deepEqual(await valuesOf(c), values)
    assert.equal(await exported(c), file)
  })
})
