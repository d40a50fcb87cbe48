// The zones scenario under many seeds.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere } from './checks.ts'

const KINDS = [
  'stop-when-caught-up',
  'can-stop',
  'lose-margin',
  'lose-zone',
  'drain-and-crash',
  'drain-and-stop',
  'replace-three',
  'decommission',
  'restart-all',
  'losses of 2',
]

test('everything keeps working after any loss that the cluster has called safe', async () => {
  const { counts, digests } = await findNothing('zones', seedCount(45, 1))
  assert.ok((counts['acknowledged'] ?? 0) > 200)
  if (!SOAK) return
  for (const kind of KINDS) assert.ok((counts[kind] ?? 0) > 0, `${kind} never happened`)
  await sameHere('zones', digests, 1, 300)
})
