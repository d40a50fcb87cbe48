// Splits and merges racing with rolls, fail-over, retention, drains and a consumer group.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../support/seed-count.ts'
import { findNothing } from './checks.ts'

const SEEDS = seedCount(40, 1)

test('no record is lost, duplicated or reordered while ranges split and merge', async () => {
  const { counts } = await findNothing('elastic', SEEDS)
  for (const name of [
    'splits',
    'merges',
    'system topic resizes',
    'group records',
    'acknowledged',
  ]) {
    assert.ok((counts[name] ?? 0) > 5 * SEEDS, `${name}: ${counts[name]}`)
  }
})
