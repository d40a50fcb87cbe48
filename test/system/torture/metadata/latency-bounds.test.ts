import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Kind } from './faults.ts'
import { Bounds } from './latency-bounds.ts'
import { type Creation, TopicCreator } from './topic-creator.ts'

function creation(beganMs: number, endedMs: number, code?: string): Creation {
  return { name: `t-${beganMs}`, beganMs, endedMs, code }
}

/** The violations reported for these creations, given a fault at time 1000. */
function judged(kind: Kind, creations: Creation[], starvedMs: number = 0): string {
  const keeper = new TopicCreator('t', 'nowhere')
  keeper.creations = creations
  const bounds = new Bounds({ between: () => starvedMs })
  bounds.judge(kind, [keeper], 1000)
  return bounds.violations.join('\n')
}

test('over 3 s without a successful topic creation is a violation, unless the CPU was starved', () => {
  const held = [creation(900, 1010), creation(1020, 4500)]
  assert.match(judged('kill', held), /no creation succeeded for 3490 ms/)
  assert.match(judged('pause', held), /no creation succeeded/)
  assert.equal(judged('kill', held, 600), '')
  assert.equal(judged('kill', [creation(900, 1010), creation(1020, 3900)]), '')
})

test('a failed topic creation does not end an availability gap, unless it is the last attempt', () => {
  const failing = [creation(1000, 2000), creation(2000, 4000, 'TIMEOUT')]
  assert.match(judged('kill', [...failing, creation(4000, 5500)]), /for 3500 ms/)
  assert.match(judged('kill', [...failing, creation(4000, 5500, 'TIMEOUT')]), /for 3500 ms/)
})

test("a failed or slow topic creation during another broker's graceful stop is a violation", () => {
  assert.equal(judged('stop', [creation(1000, 1900)]), '')
  assert.match(judged('stop', [creation(1000, 2100)]), /t-1000 took 1100 ms/)
  assert.match(judged('stop', [creation(1000, 1100, 'METADATA_UNAVAILABLE')]), /METADATA_UNAVAIL/)
  assert.equal(judged('stop', [creation(100, 900, 'TIMEOUT')]), '', 'it was before')
})
