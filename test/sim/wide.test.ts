// The combined scenario on seven or eight brokers, whose partial views are compared with the shards.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../support/seed-count.ts'
import { findNothing } from './checks.ts'

const SEEDS = seedCount(20, 1)

test('brokers that keep only some topics serve all of them, and delete none', async () => {
  const { counts } = await findNothing('wide', SEEDS)
  const least = {
    acknowledged: 100,
    'partial views checked': 1000,
    'short-lived topics': 5,
    listings: 5,
  }
  for (const [name, count] of Object.entries(least)) {
    assert.ok((counts[name] ?? 0) > count * SEEDS, `too few ${name}`)
  }
})
