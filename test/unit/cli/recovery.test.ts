// The questions and the output of the recovery commands.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { Command } from 'commander'
import { addRecoveryCommands } from '../../../src/cli/commands/recovery.ts'
import type { CommandContext } from '../../../src/cli/context.ts'
import type { RecoveryReport } from '../../../src/model/cluster/recovery.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { outputTo } from '../../support/cli/rig.ts'
import { writtenText } from '../../support/cli/written-text.ts'

const LOST = nodeId('a'.repeat(32))
const REPORT: RecoveryReport = {
  isNeeded: true,
  brokers: [{ nodeId: LOST, nodeNumber: 2, name: 'b' }],
  shards: [{ shard: 0, source: 'current', topics: 1, completeAsOfMs: 86_400_000 }],
  losses: [
    { topic: 't', partition: 0, offset: 4, nextOffset: 1e9, isExact: false, isStateLost: true },
  ],
  omittedLosses: 0,
  orphanedSegments: 1,
}

async function run(line: string, answer?: boolean, report = REPORT, host = 'b') {
  const changes: unknown[] = []
  const admin = {
    describeCluster: async () => ({ brokers: [{ nodeId: LOST, host }] }),
    async recoverMetadata(lost: unknown, { dryRun = false }) {
      if (!dryRun) changes.push(lost)
      return report
    },
    resumeCollection: async () => changes.push('resumed'),
    async *readOrphanedRecords() {
      const record = {
        topic: 't',
        partition: 0,
        offset: 4,
        timestamp: 1,
        key: null,
        value: Uint8Array.of(255),
        headers: [],
      }
      yield { topic: 't', topicId: 'id', records: [], damage: 'a wrong checksum' }
      yield { topic: 't', topicId: 'id', records: [record], isTransactional: true }
    },
  }
  const text = new PassThrough()
  const out = outputTo(text, text)
  const confirm = answer === undefined ? undefined : async () => answer
  const program = new Command()
  addRecoveryCommands(
    program,
    () => ({ out, confirm, client: { admin: () => admin } }) as unknown as CommandContext,
  )
  const [{ status }] = await Promise.allSettled([
    program.parseAsync(line.split(' '), { from: 'user' }),
  ])
  return { changes, status, text: writtenText(text) }
}

test('nothing changes without consent, or in a dry run', async () => {
  for (const line of [
    'recover-metadata b',
    'resume-collection',
    'recover-metadata b --dry-run --yes',
  ]) {
    for (const answer of [undefined, false]) assert.deepEqual((await run(line, answer)).changes, [])
  }
})

test('the consent covers the brokers of the preview, which names each kind of loss', async () => {
  const { changes, text } = await run('recover-metadata b', true)
  assert.deepEqual(changes, [[LOST]])
  assert.match(
    text,
    /unknown.*since 1970-01-02T00:00:00Z may be missing.*since 1970-01-02T00:00:00Z may be undone: revoked grants.*in t, transactional.*run export-orphans/s,
  )
  assert.doesNotMatch(text, /offsets are used again/)
})

test('the preview warns if it could not look for a lost broker at its address', async () => {
  const warning = /do not know the addresses of 2 \(b\).*--seeds/
  assert.match((await run('recover-metadata b --dry-run', false, REPORT, '')).text, warning)
  assert.doesNotMatch((await run('recover-metadata b --dry-run')).text, warning)
})

test('an export goes on after damage, and then fails', async () => {
  const { status, text } = await run('export-orphans')
  assert.equal(status, 'rejected')
  assert.match(text, /wrong checksum.*"value_base64":"\/w==".*"transactional":true/s)
})

test("a long preview has one row for each topic, with the users' topics first", async () => {
  const losses = ['__eastguard_offsets', 'a', 'z'].flatMap((topic) =>
    Array.from({ length: 30 }, (_, i) => ({
      topic,
      partition: i >> 1,
      offset: 4,
      nextOffset: 6,
      isExact: i % 3 > 0,
      isStateLost: false,
    })),
  )
  const { text } = await run('recover-metadata 2 --dry-run', undefined, { ...REPORT, losses })
  assert.match(text, / a\W+15\W+40 or more\W+10\W+z .* __eastguard_offsets /s)
})
