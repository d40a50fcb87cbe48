// The recovery scenario under many seeds.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere } from './checks.ts'

test('after a lost majority, every record is readable, exported or reported', async () => {
  const { counts, digests } = await findNothing('recovery', seedCount(42, 1))
  for (const kind of ['lost', 'exported', 'refused returns'])
    assert.ok((counts[kind] ?? 0) > 0, kind)
  if (!SOAK) return
  assert.ok((counts['interrupted recoveries'] ?? 0) > 0)
  await sameHere('recovery', digests, 1, 300)
})
