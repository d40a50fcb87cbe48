// How the SDK follows a backup job, against scripted answers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ClusterAdmin } from '../../../src/client/admin/admin.ts'
import type { Cluster } from '../../../src/client/network/cluster.ts'
import { CallOptionsReader } from '../../../src/client/validation/call-options.ts'
import { systemClock } from '../../../src/io/clock/system-clock.ts'
import { operationName } from '../../../src/wire/native/operations.ts'

const RUNNING = { broker: 'b', token: 't', state: 'running', error: undefined }
const DONE = { ...RUNNING, state: 'done', backupId: 'b1' }

function scripted(...answers: readonly object[]) {
  const sent: string[] = []
  const cluster = {
    ports: {
      clock: systemClock({ keepAlive: true }),
      random: { bytes: (n: number) => new Uint8Array(n) },
    },
    settings: { requestTimeoutMs: 1000 },
    callOptions: new CallOptionsReader(console),
    checkSeeds: async () => undefined,
    async call(_what: string, { operation }: { operation: number }) {
      const answer = answers[sent.push(operationName(operation)) - 1]
      if (answer instanceof Error) throw answer
      return answer
    },
  }
  return { admin: new ClusterAdmin(cluster as unknown as Cluster), sent }
}

test('an aborted signal cancels the job', async () => {
  const { admin, sent } = scripted(RUNNING, RUNNING)
  const stop = new AbortController()
  await assert.rejects(admin.backup({ signal: stop.signal, onProgress: () => stop.abort() }), {
    code: 'ABORTED',
  })
  assert.deepEqual(sent, ['START_BACKUP', 'CANCEL_BACKUP_JOB'])
})

test("a failed job's error is thrown", async () => {
  const error = { code: 'UNKNOWN_BACKUP', message: 'none', hint: 'list them' }
  const { admin } = scripted(RUNNING, { ...RUNNING, state: 'failed', error })
  await assert.rejects(admin.restore(), { code: 'UNKNOWN_BACKUP', hint: 'list them' })
})

test('a job that was lost ten times fails, and says that running it again is safe', async () => {
  const lost = [RUNNING, new EastGuardError('UNKNOWN_BACKUP', 'no such job')]
  const { admin, sent } = scripted(...Array.from({ length: 11 }, () => lost).flat())
  await assert.rejects(admin.backup(), { code: 'UNKNOWN_BACKUP', hint: /again is safe/ })
  assert.equal(sent.filter((name) => name === 'START_BACKUP').length, 10)
})

test('a job that its stopping broker has failed is started again, and reports no failure', async () => {
  const error = { code: 'BROKER_STOPPED', message: 'stopped', hint: '' }
  const { admin } = scripted(RUNNING, { ...RUNNING, state: 'failed', error }, DONE, {
    isConsistent: true,
    gaps: [],
  })
  const states: string[] = []
  await admin.backup({ onProgress: ({ state }) => void states.push(state) })
  assert.deepEqual(states, ['running', 'done'])
})

test('an inconsistent backup fails its call and its verification, but can be restored by its id', async () => {
  const outcome = { isConsistent: false, gaps: [] }
  const job = { ...DONE, ...outcome }
  const admin = () => scripted(DONE, outcome).admin
  const refusal = { code: 'BACKUP_INCONSISTENT', message: /b1/, detail: { job } }
  await assert.rejects(admin().backup(), refusal)
  await assert.rejects(admin().verifyBackup(), refusal)
  assert.deepEqual(await admin().restore({ backupId: 'b1' }), job)
  assert.deepEqual(await admin().verifyBackup({ backupId: 'uploads' }), job)
})
