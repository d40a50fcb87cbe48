import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type History, type Placed, violationsOf, type WorkerHistory } from './history.ts'

function log(...versions: number[]): Placed[] {
  return versions.map((version, offset) => ({ value: `k/${version}`, partition: 0, offset }))
}

function worker(epoch: number, versions: number[], isClean = false): WorkerHistory {
  return { isClean, calls: log(...versions).map(({ value }) => ({ value, epoch })) }
}

const VALID: History = {
  acknowledged: [...log(0, 1), ...log(0)],
  stored: log(0, 1),
  deadLetters: [],
  workers: [worker(2, [0, 1], true), worker(1, [0])],
}

const FAULTS: Record<string, Partial<History>> = {
  'k/1 at 0:1 is missing': { stored: log(0) },
  'k/2 at 0:2 was never acknowledged': { stored: log(0, 1, 2) },
  'k/1 is stored twice': { acknowledged: log(0, 1, 1), stored: log(0, 1, 1) },
  'k/0 became a dead letter': { deadLetters: ['k/0'] },
  'k/0 was never handled': { workers: [worker(1, [1])] },
  'k ended on k/0 instead of k/1': { workers: [worker(1, [0, 1]), worker(2, [0])] },
  'k/0 was repeated after a clean hand-over': {
    workers: [worker(1, [0], true), worker(2, [0, 1])],
  },
}

for (const [violation, fault] of Object.entries(FAULTS))
  test(`the check of the workers' history reports that ${violation}`, () =>
    assert.deepEqual(violationsOf({ ...VALID, ...fault }), [violation]))
