import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { type Assignee, assign } from '../../../../src/core/kafka-group/consumer/assignors.ts'
import { keyOf, partitionOf } from '../../../../src/core/kafka-group/consumer/partition-keys.ts'
import { ASSIGNORS, type SubscribedTopic } from '../../../../src/model/group/consumer-group.ts'
import type { TopicId } from '../../../../src/model/ids.ts'

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index))
}

function topic(index: number, partitions: number): SubscribedTopic {
  return { topicId: String(index).padStart(32, '0') as TopicId, partitions }
}

function keysIn(topics: readonly SubscribedTopic[]): string[] {
  return topics.flatMap(({ topicId, partitions }) =>
    times(partitions, (each) => keyOf(topicId, each)),
  )
}

function member(
  index: number,
  topics: readonly SubscribedTopic[],
  previous: Iterable<string> = [],
): Assignee {
  return { name: `m${index}`, topics, previous }
}

test('every partition goes to one subscriber, and uniform leaves no move that would even the load', () => {
  for (let seed = 0; seed < 300; seed++) {
    const rng = prng(seed)
    const topics = times(1 + rng.below(5), (index) => topic(index, 1 + rng.below(20)))
    const subscriptions = times(1 + rng.below(4), () => topics.filter(() => rng.below(3) > 0))
    for (const assignor of ASSIGNORS) {
      let targets: Set<string>[] = []
      for (let round = 0; round < 4; round++) {
        const members = times(1 + rng.below(9), (i) =>
          member(i, subscriptions[rng.below(subscriptions.length)] ?? [], targets[i]),
        )
        targets = assign(assignor, members)
        const allowed = members.map((each) => new Set(keysIn(each.topics)))
        assert.deepEqual(
          targets.flatMap((keys) => [...keys]).sort(),
          [...new Set(allowed.flatMap((keys) => [...keys]))].sort(),
        )
        for (const [i, keys] of targets.entries()) {
          assert.ok(
            [...keys].every((key) => allowed[i]?.has(key)),
            `seed ${seed}`,
          )
          const couldTake = (other: Set<string>, j: number): boolean =>
            other.size + 2 <= keys.size && [...keys].some((key) => allowed[j]?.has(key))
          assert.ok(assignor === 'range' || !targets.some(couldTake), `seed ${seed}`)
        }
      }
    }
  }
})

test('with equal subscriptions, uniform moves partitions only to a new member or from one that left', () => {
  for (let seed = 0; seed < 100; seed++) {
    const rng = prng(seed)
    const topics = times(1 + rng.below(4), (index) => topic(index, 1 + rng.below(60)))
    const before = assign(
      'uniform',
      times(2 + rng.below(20), (i) => member(i, topics)),
    )
    const grown = assign(
      'uniform',
      times(before.length + 1, (i) => member(i, topics, before[i])),
    )
    assert.ok(before.every((keys, i) => [...(grown[i] ?? [])].every((key) => keys.has(key))))
    assert.equal(grown.at(-1)?.size, Math.floor(keysIn(topics).length / grown.length))
    const shrunk = assign(
      'uniform',
      times(before.length - 1, (i) => member(i, topics, before[i])),
    )
    assert.ok(shrunk.every((keys, i) => [...(before[i] ?? [])].every((key) => keys.has(key))))
  }
})

test('range gives a member the same partitions of equally large topics', () => {
  const topics = [topic(0, 5), topic(1, 5)]
  const targets = assign(
    'range',
    [2, 0, 1].map((i) => member(i, topics)),
  )
  assert.deepEqual(
    targets.map((keys) => [...keys].map(partitionOf)),
    [
      [4, 4],
      [0, 1, 0, 1],
      [2, 3, 2, 3],
    ],
  )
})
