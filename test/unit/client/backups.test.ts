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
const TOO_OLD = new EastGuardError('UNKNOWN_OPERATION', 'no such operation')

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
  const { admin } = scripted(
    RUNNING,
    { ...RUNNING, state: 'failed', error },
    { ...RUNNING, state: 'done' },
  )
  const states: string[] = []
  await admin.backup({ onProgress: ({ state }) => void states.push(state) })
  assert.deepEqual(states, ['running', 'done'])
})

test('a broker without the operation gives UNSUPPORTED_VERSION', async () => {
  await assert.rejects(scripted(TOO_OLD, TOO_OLD).admin.listBackups(), {
    code: 'UNSUPPORTED_VERSION',
  })
  await assert.rejects(scripted(TOO_OLD).admin.restore({ topic: 'a*' }), {
    code: 'UNSUPPORTED_VERSION',
  })
})

test('a broker of release 0.2.0 still lists, takes and restores backups', async () => {
  const done = { ...RUNNING, state: 'done' }
  const { admin, sent } = scripted(
    TOO_OLD,
    { backups: [{ id: 'b' }] },
    done,
    TOO_OLD,
    done,
    TOO_OLD,
  )
  assert.deepEqual(await admin.listBackups(), [{ id: 'b', isConsistent: false, gaps: 0 }])
  assert.deepEqual(await admin.backup(), { ...done, isConsistent: false, gaps: [] })
  await admin.restore({ topics: ['a'] })
  assert.equal(sent[4], 'START_RESTORE')
})
