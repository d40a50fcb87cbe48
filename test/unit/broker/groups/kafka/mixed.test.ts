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

test('the same holds if a coordinator keeps only the topics that it has just asked for [long]', async () => {
  for (let seed = 1; seed <= seedCount(1000, 50); seed++) {
    const { failure } = await simulate(seed, true)
    assert.equal(failure, undefined, `seed ${seed}: ${failure}; mixed/main.js --partial replays it`)
  }
})
