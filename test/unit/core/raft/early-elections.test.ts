// Elections within the lease of a leader that has been declared down.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { idOf, Script } from './script.ts'

function ledByA(voters = 3): Script {
  const script = new Script(voters, voters)
  script.passes(500)
  assert.equal(script.raft('A').role, 'leader')
  return script
}

function findsLeaderDown(script: Script, letter: string, turnMs: number): void {
  script.act(letter, 'finds its leader down', (raft, now) => raft.onLeaderDown(now, turnMs))
}

test('the first voter in turn is elected at once, and knows that the old lease may last', () => {
  const script = ledByA()
  assert.equal(script.raft('A').wasCampaignEarly, false)
  script.isolate('A')
  findsLeaderDown(script, 'C', 10)
  findsLeaderDown(script, 'B', 0)
  script.passes(1)
  assert.equal(script.raft('B').role, 'leader')
  assert.equal(script.raft('B').wasCampaignEarly, true)
  assert.ok(script.raft('A').holdsLease(script.now))
  script.passes(20)
  assert.equal(script.raft('C').leader, idOf('B'))
  assert.equal(script.raft('C').term, 2)
})

test('a voter that still trusts the leader gives no early vote', () => {
  const script = ledByA()
  script.cut('A', 'B')
  findsLeaderDown(script, 'B', 0)
  script.passes(1000)
  assert.equal(script.raft('A').role, 'leader')
  assert.equal(script.raft('C').term, 1)
})

test('a voter with a longer log does not wait for its turn', () => {
  const script = ledByA()
  script.cut('A', 'B')
  script.propose('A', 'c1')
  script.kill('A')
  findsLeaderDown(script, 'C', 50)
  findsLeaderDown(script, 'B', 0)
  script.passes(1)
  assert.equal(script.raft('C').role, 'leader')
})

test('a heartbeat before its turn ends the campaign of a voter', () => {
  const script = ledByA()
  findsLeaderDown(script, 'B', 110)
  findsLeaderDown(script, 'C', 120)
  script.passes(1000)
  assert.equal(script.raft('A').role, 'leader')
  assert.equal(script.raft('B').isLeaderDown, false)
})
