import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  checkConsumer,
  checkProducer,
  checkTransactions,
  type Finding,
  type Stored,
} from './history.ts'
import { type Outcome, PARTITIONS } from './programs/protocol.ts'

function log(...rounds: number[]): Stored[] {
  return rounds.map((round, offset) => ({ partition: 0, round, offset }))
}

function harms(findings: readonly Finding[]): string {
  return findings.map(({ harm }) => harm).join()
}

test("a producer's answers decide what the log must and must not have", () => {
  const outcomes: Outcome[] = ['acked', 'acked', 'failed', 'aborted']
  const answers = outcomes.map((outcome, round) => ({ partition: 0, round, outcome }))
  const check = (...rounds: number[]): string => harms(checkProducer(answers, log(...rounds)))
  assert.equal(check(0, 1), '')
  assert.equal(check(0, 1, 2), '')
  assert.equal(check(0), 'missing')
  assert.equal(check(0, 1, 0), 'repeated')
  assert.equal(check(1, 0), 'reordered')
  assert.equal(check(0, 1, 3), 'unexpected')
})

test('a transaction must be in every partition', () => {
  const whole = PARTITIONS.map((partition) => ({ partition, round: 1, offset: 0 }))
  assert.equal(harms(checkTransactions(whole)), '')
  assert.equal(harms(checkTransactions(whole.slice(1))), 'partial')
})

test('a consumer must read each record of the log once and in order', () => {
  const check = (...rounds: number[]): string =>
    harms(
      checkConsumer(
        rounds.map((round) => ({ partition: 0, round, offset: round })),
        log(0, 1, 2),
      ),
    )
  assert.equal(check(0, 1, 2), '')
  assert.equal(check(1, 2), 'missing')
  assert.equal(check(0, 1, 1, 2), 'repeated')
  assert.equal(check(0, 2, 1), 'reordered')
  assert.equal(check(0, 1, 2, 3), 'unexpected')
})
