// The consumer group scenario under many seeds.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere } from './checks.ts'

const SEEDS = seedCount(100, 3)
const EVENTS = [
  'leave',
  'crash',
  'suspend',
  'partition',
  'kill',
  'power-cut',
  'recreate',
  'add-partitions',
  'revoked: lost',
  'delayed commits',
]

test('a group has one owner per partition and skips nothing while members and brokers fail', async () => {
  const { counts, digests } = await findNothing('groups', SEEDS)
  assert.ok((counts['delivered'] ?? 0) > 300 * SEEDS)
  for (const event of SOAK ? EVENTS : []) assert.ok((counts[event] ?? 0) > 0, `no ${event}`)
  if (SOAK) await sameHere('groups', digests, 1, 30)
})
