import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CoalescedHeartbeats } from '../../../../../src/broker/metadata/shards/coalesced-heartbeats.ts'
import { Raft } from '../../../../../src/core/raft/raft.ts'
import type { Message } from '../../../../../src/model/cluster/raft.ts'
import type { HeartbeatMessage } from '../../../../../src/wire/peer/shards.ts'
import { node } from '../../../../support/metadata.ts'

const VOTERS = [1, 2, 3].map(node)

class Member {
  readonly shard = 0
  readonly raft: Raft
  readonly heartbeats: CoalescedHeartbeats
  readonly sent: HeartbeatMessage[] = []
  readonly delivered: Message[] = []
  busy = false
  isWaitingForSpace = false

  constructor(number: number) {
    const id = node(number)
    this.raft = new Raft(
      {
        id,
        electionTimeoutMs: 1000,
        heartbeatMs: 100,
        appendBytesMax: 1024,
        appendsInFlightMax: 8,
        snapshotPartBytes: 1024,
        uncommittedBytesMax: 1024,
        entriesKept: 8,
        rng: () => 0,
      },
      {
        hardState: { term: 0, vote: undefined },
        snapshot: undefined,
        entries: [],
        members: { voters: VOTERS, learners: [] },
      },
      0,
    )
    this.heartbeats = new CoalescedHeartbeats({
      nodeId: id,
      shards: 1,
      replicas: new Map([[0, this]]),
      send: (_, message) => void this.sent.push(message),
      deliver: (_, message) => void this.delivered.push(message),
    })
  }
}

/** A leader of term 1, elected at 1000 ms, and its follower. The third voter is down. */
function elected(): readonly [Member, Member] {
  const pair = [new Member(1), new Member(2)] as const
  pair[0].raft.tick(1000)
  while (pair.some(({ raft }) => raft.hasWork)) {
    for (const { raft } of pair) {
      const { mark, messages, messagesAfterSync } = raft.take()
      raft.persisted(mark)
      for (const message of [...messages, ...messagesAfterSync]) {
        pair[VOTERS.indexOf(message.to)]?.raft.receive(message, 1000)
      }
    }
  }
  return pair
}

test('a heartbeat acknowledgement extends the lease from the send time, and the follower withholds votes for longer', () => {
  const [leader, follower] = elected()
  leader.heartbeats.tick(leader, 1800, 0)
  leader.heartbeats.flush()
  follower.heartbeats.receive(node(1), leader.sent[0] as HeartbeatMessage, 1810)
  const otherTerm = [{ shard: 0, term: 0, round: 99 }]
  leader.heartbeats.receive(node(2), { kind: 'heartbeat-acks', shards: otherTerm }, 1900)
  assert.equal(leader.raft.holdsLease(1900), false)
  leader.heartbeats.receive(node(2), follower.sent[0] as HeartbeatMessage, 1900)
  assert.deepEqual([leader.raft.holdsLease(2649), leader.raft.holdsLease(2650)], [true, false])
  assert.deepEqual([...leader.delivered, ...follower.delivered], [])
  follower.raft.receive(
    {
      kind: 'vote',
      from: node(3),
      to: node(2),
      term: 2,
      pre: false,
      transfer: false,
      lastIndex: 1,
      lastTerm: 1,
    },
    2800,
  )
  follower.raft.tick(2800)
  assert.equal(follower.raft.hasWork, false)
})

test('a coalesced heartbeat is passed to Raft if its leader, term or commit index differs, or the replica is syncing', () => {
  for (const { from = 1, term = 1, commit = 1, busy = false } of [
    { from: 3 },
    { term: 0 },
    { term: 2 },
    { commit: 2 },
    { busy: true },
  ]) {
    const [, follower] = elected()
    follower.busy = busy
    // Shard 1 does not exist.
    const shards = [0, 1].map((shard) => ({ shard, term, commit, round: 5 }))
    follower.heartbeats.receive(node(from), { kind: 'heartbeats', shards }, 1200)
    assert.deepEqual([follower.sent.length, follower.delivered.length], [0, 1])
  }
})

test('a Raft leader that is waiting for its disk sends no coalesced heartbeat', () => {
  const [leader] = elected()
  leader.busy = true
  leader.heartbeats.tick(leader, 1200, 0)
  leader.heartbeats.flush()
  assert.deepEqual(leader.sent, [])
})
