import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seedCount } from '../../../../support/seed-count.ts'
import { simulate } from './mixed/scenario.ts'

const COVERED = [
  "runs of kind 'faults'",
  "runs of kind 'punctual'",
  "runs of kind 'deploy'",
  'commits',
  'stale heartbeats',
  'fenced members',
]

test('groups that mix both protocols keep one owner per partition, and settle after faults', async () => {
  const covered = new Set<string>()
  for (let seed = 1; seed <= seedCount(2000, 40); seed++) {
    const { failure, counts } = await simulate(seed)
    assert.equal(failure, undefined, `seed ${seed}: ${failure}; mixed/main.js replays it`)
    for (const event of counts.keys()) covered.add(event)
  }
  for (const event of COVERED) assert.ok(covered.has(event), `no ${event}`)
})

test("a replaced static member's delayed commit does not follow its successor's", async () => {
  assert.equal((await simulate(771_342)).failure, undefined)
})

test('a coordinator that returns does not remove a member that has synced with another', async () => {
  assert.equal((await simulate(771_577)).failure, undefined)
})
