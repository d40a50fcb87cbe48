import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fatalCode, startFailure } from '../../../src/app/broker/exit-codes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import { DiskError } from '../../../src/ports/disk.ts'

test('an invalid path is reported as a path error, not a disk failure', () => {
  const cause = new DiskError('not-found', 'lock', '.')
  const { code, hint } = startFailure(new EastGuardError('DATA_DIR_UNUSABLE', 'no', { cause }))
  assert.equal(code, 3)
  assert.match(hint, /check path/)
})

test('a listen failure hints at another program only for EADDRINUSE', () => {
  const of = (code: string): string => startFailure(new Error(`cannot listen on x: (${code})`)).hint
  assert.match(of('EADDRINUSE'), /another program/)
  assert.match(of('EADDRNOTAVAIL'), /must be local/)
})

test('a data directory or cluster mismatch exits with code 3, and a disk failure with code 5', () => {
  assert.equal(fatalCode(new EastGuardError('DATA_DIR_MISMATCH', 'an older copy')), 3)
  assert.equal(startFailure(new EastGuardError('DATA_DIR_MISMATCH', 'an older copy')).code, 3)
  assert.equal(fatalCode(new EastGuardError('CLUSTER_MISMATCH', 'an older cluster')), 3)
  assert.equal(fatalCode(new DiskError('read-only', 'wal', 'no')), 5)
  assert.equal(fatalCode(new EastGuardError('DISK_FAILED', 'no')), 5)
})
