import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AwaitedCommits } from '../../../../../src/broker/metadata/shards/awaited-commits.ts'
import type { Append, Entry } from '../../../../../src/model/cluster/raft.ts'
import { node } from '../../../../support/metadata.ts'

const MEMBERS = { voters: [node(1), node(2), node(3)], learners: [] }

function append(to: number, commit: number, entries: readonly Entry[] = []): Append {
  const position = { term: 1, prevIndex: 9, prevTerm: 1, round: 1 }
  return { kind: 'append', from: node(1), to: node(to), entries, commit, ...position }
}

test('only a follower that waits for a commit is told at once, until it has been told', () => {
  const awaited = new AwaitedCommits()
  awaited.add([node(2), node(7)], 8, MEMBERS)
  assert.equal(awaited.isUrgent(append(3, 8)), false)
  assert.equal(awaited.isUrgent(append(2, 7)), true)
  assert.equal(awaited.isUrgent(append(2, 8)), true)
  assert.equal(awaited.isUrgent(append(2, 9)), false)
  awaited.add('all', 9, MEMBERS)
  assert.equal(awaited.isUrgent(append(3, 9)), true)
})

test('entries are always sent at once', () => {
  const entry: Entry = {
    index: 10,
    term: 1,
    payload: { kind: 'members', id: 'a', members: MEMBERS },
  }
  assert.equal(new AwaitedCommits().isUrgent(append(2, 8, [entry])), true)
})
