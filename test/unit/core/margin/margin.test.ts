import assert from 'node:assert/strict'
import { test } from 'node:test'
import { catchUpObstacle } from '../../../../src/core/margin/catch-up.ts'
import { marginOf } from '../../../../src/core/margin/margin.ts'
import { completeCopies, type Survey } from '../../../../src/core/margin/survey.ts'
import { zoneLimit } from '../../../../src/model/cluster/quorums.ts'
import { fc } from '../../../support/fast-check.ts'
import { node } from '../../../support/metadata.ts'

interface Given {
  readonly zones?: string
  readonly stages?: readonly (readonly number[])[]
  readonly replicas?: readonly number[]
  readonly factor?: number
  readonly down?: readonly number[]
  readonly full?: readonly number[]
  readonly copying?: readonly number[]
  readonly isStalled?: boolean
}

/** One shard and one range. */
function surveyOf(given: Given): Survey {
  const {
    zones = 'abc',
    stages = [[0, 1, 2]],
    factor = 3,
    down = [],
    full = [],
    copying = [],
    isStalled = false,
  } = given
  const replicas = (given.replicas ?? [0, 1, 2]).map(node)
  const brokers = Array.from(zones, (zone, i) => {
    const report = {
      lacking: copying.includes(i) ? [replicas] : [],
      isStalled,
      isFull: full.includes(i),
    }
    const copies = down.includes(i) ? undefined : report
    return [node(i), { zone, role: 'member', isCounted: true, isPlanned: true, copies }] as const
  })
  return {
    brokers: new Map(brokers),
    voters: stages.at(-1)?.length ?? 0,
    perZone: zoneLimit(Array.from(zones), stages.at(-1)?.length ?? 0),
    shards: [{ stages: stages.map((voters) => voters.map(node)), isPlaced: stages.length === 1 }],
    silentShards: 0,
    sets: [
      { replicas, replicationFactor: factor, minInsyncReplicas: Math.min(2, factor), segments: 1 },
    ],
  }
}

test('the margin and can-stop agree with trying every loss', () => {
  const all = [0, 1, 2, 3, 4, 5]
  const some = (minLength: number, maxLength: number) => fc.subarray(all, { minLength, maxLength })
  const losses = Array.from({ length: 63 }, (_, bits) => all.filter((i) => ((bits + 1) >> i) & 1))
  const property = fc.property(
    some(3, 5),
    some(2, 3),
    some(0, 1),
    some(0, 1),
    some(0, 3),
    (voters, replicas, down, copying, full) => {
      const works = (lost: readonly number[]): boolean => {
        const up = all.filter((i) => !down.includes(i) && !lost.includes(i))
        return (
          up.filter((i) => voters.includes(i)).length > voters.length / 2 &&
          up.some((i) => replicas.includes(i) && !copying.includes(i)) &&
          up.filter((i) => !full.includes(i)).length >= 2
        )
      }
      fc.pre(works([]))
      const survey = surveyOf({ zones: 'aabbcc', stages: [voters], replicas, down, copying, full })
      for (const lost of losses)
        assert.equal(marginOf(survey, lost.map(node)).risks.length === 0, works(lost))
      const { brokers, survivesZone } = marginOf(survey)
      assert.equal(
        brokers + 1,
        Math.min(...losses.filter((lost) => !works(lost)).map(({ length }) => length)),
      )
      assert.equal(
        survivesZone,
        [0, 2, 4].every((i) => works([i, i + 1])),
      )
    },
  )
  fc.assert(property)
})

test('a shard that does not answer makes every stop unsafe', () => {
  const margin = marginOf({ ...surveyOf({}), silentShards: 2 }, [node(0)])
  assert.deepEqual([margin.brokers, margin.survivesZone, margin.isReduced], [0, false, true])
  assert.deepEqual(margin.risks, [{ kind: 'unknown', message: '2 metadata shards did not answer' }])
})

test('the margin allows for the changes of voters that are still to come', () => {
  const marginAfter = (zones: string, ...stages: number[][]) =>
    marginOf(surveyOf({ zones, stages }))
  const swap = marginAfter('abca', [0, 1, 2], [0, 1, 2, 3], [1, 2, 3])
  assert.deepEqual([swap.brokers, swap.survivesZone], [1, false])
  assert.equal(marginAfter('aaaaa', [0, 1, 2, 3, 4], [0, 1, 2]).brokers, 1)
})

test('the margin is reduced only by what the configuration does not explain', () => {
  const single = { replicas: [0], factor: 1 }
  const isReduced = (given: Given): boolean => marginOf(surveyOf(given)).isReduced
  assert.equal(marginOf(surveyOf(single)).brokers, 0)
  assert.equal(isReduced(single), false)
  assert.equal(isReduced({ ...single, down: [2] }), true)
  assert.equal(isReduced({ zones: 'aab' }), false)
  assert.equal(isReduced({ zones: 'aabc' }), true)
  assert.match(marginOf(surveyOf({ zones: 'aabc' })).reason, /^without zone a, 1 metadata shard/)
})

for (const [situation, given, restartedWaits, newWaits] of [
  ['all is complete', {}, false, false],
  ['it is copying', { copying: [0] }, true, true],
  ['a segment rolled without it', { replicas: [1, 2] }, true, true],
  [
    'it is still a learner',
    {
      stages: [
        [1, 2],
        [0, 1, 2],
      ],
    },
    true,
    true,
  ],
  ['another broker is copying', { copying: [1] }, false, true],
  ['a replica is dead', { zones: 'abcd', replicas: [1, 2, 3], down: [3] }, false, true],
  ['a voter is dead', { zones: 'abcd', stages: [[1, 2, 3]], down: [3] }, false, true],
  ['a dead broker has no successor', { down: [2] }, false, false],
  [
    "a dead voter's vote would give its zone a majority",
    { zones: 'aabc', stages: [[1, 2, 3]], down: [3] },
    false,
    false,
  ],
  [
    'it can replace only one of two dead voters',
    { zones: 'aaaaaa', stages: [[1, 2, 3, 4, 5]], down: [4, 5] },
    false,
    true,
  ],
  [
    'a voter is dead and another is full',
    { zones: 'abcd', stages: [[1, 2, 3]], down: [3], full: [1] },
    false,
    true,
  ],
  ['its disk is full', { copying: [0], full: [0] }, false, false],
  ['all replicas are copying', { copying: [0, 1, 2] }, true, true],
  ['no replica has a source', { copying: [0, 1, 2], isStalled: true }, false, false],
] as const) {
  test(`whether a broker has caught up when ${situation}`, () => {
    const waits = (isNew: boolean): boolean =>
      catchUpObstacle(surveyOf(given), node(0), isNew) !== undefined
    assert.deepEqual([waits(false), waits(true)], [restartedWaits, newWaits])
  })
}

test('an unfinished copy that a move has added counts only against added copies', () => {
  const isComplete = (set: readonly number[], gap: readonly number[]) => {
    const survey = surveyOf({ zones: 'abcd', replicas: gap, copying: [3] })
    const [counted = assert.fail()] = surveyOf({ replicas: set }).sets
    return completeCopies(survey, counted).includes(node(3))
  }
  assert.ok(isComplete([0, 1, 3], [0, 1, 2, 3]))
  assert.ok(isComplete([0, 1, 3, 2], [0, 1, 2, 3]))
  assert.ok(!isComplete([0, 1, 2, 3], [0, 1, 2, 3]))
  assert.ok(!isComplete([0, 1, 2, 3], [1, 2, 3]), 'a drop between the reports')
  assert.ok(!isComplete([0, 1, 3], [0, 1, 3, 2]), 'an addition between the reports')
})
