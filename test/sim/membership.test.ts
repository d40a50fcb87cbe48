// The membership scenario under many seeds: discovery, joins, departures, drains and removals.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { membershipPlan } from '../../src/sim/scenarios/membership/plan.ts'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { findNothing, sameHere } from './checks.ts'

const SEEDS = seedCount(100, 4)

/** Events that must occur in at least one run. */
const KINDS = [
  'join',
  'retire',
  'replace',
  'mistake',
  'drain',
  'undrain',
  'remove',
  'mass-restart',
  'partition',
  'cut',
  'lasting cut',
  'slow-link',
  'lossy-link',
  'lostPackets',
  'doubledPackets',
  'overtakenPackets',
  'reset',
  'half-open',
  'unansweredDials',
  'pause',
  'kill',
  'power-cut',
  'power cut of all',
  'crash-at-operation',
  'stop',
  'wall',
  'slow-disk',
  'fail-disk',
]

test('membership plans cover 1 to 20 brokers, each later one with an earlier broker as a seed', () => {
  const plans = Array.from({ length: 5000 }, (_, seed) => membershipPlan(seed))
  for (let count = 1; count <= 20; count++) {
    assert.ok(
      plans.some(({ brokers }) => brokers.length === count),
      `${count} brokers`,
    )
  }
  const seedsOf = plans.flatMap(({ brokers }) => brokers.map(({ seeds }, i) => ({ seeds, i })))
  assert.ok(
    seedsOf.some(({ seeds, i }) => i > 0 && seeds.includes(i)),
    'itself among its seeds',
  )
  for (const { seeds, i } of seedsOf) assert.ok(i === 0 || seeds.some((seed) => seed < i))
})

test('membership converges and metadata follows the ring as brokers join and leave', async (t) => {
  const { counts, digests } = await findNothing('membership', SEEDS)
  assert.ok((counts['moves'] ?? 0) > 10 * SEEDS)
  assert.ok((counts['answered'] ?? 0) > 0.6 * (counts['operations'] ?? 0))
  // Only the full seed count reaches every kind of fault.
  for (const kind of SOAK ? KINDS : []) assert.ok((counts[kind] ?? 0) > 0, `${kind} never struck`)
  await t.test(
    'a membership simulation seed gives the same trace in the main thread and in a worker',
    () => sameHere('membership', digests, 2, 300),
  )
})
