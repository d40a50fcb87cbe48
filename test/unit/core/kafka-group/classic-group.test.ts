import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { CODEC } from '../../../../src/broker/groups/kafka/loaded-group.ts'
import { ClassicGroup } from '../../../../src/core/kafka-group/classic-group.ts'
import {
  type JoinRequest,
  type MemberRequest,
  NEW_GROUP,
} from '../../../../src/model/group/kafka-group.ts'
import { joinRequest, protocols } from './requests.ts'

/** Empty until the group replies. */
type Result = Partial<
  Record<
    'status' | 'leader' | 'generationId' | 'skipAssignment' | 'assignment' | 'protocolName',
    unknown
  >
>

class Harness {
  now = 0
  readonly removed: string[] = []
  readonly group = new ClassicGroup(NEW_GROUP, 0, {
    codec: CODEC,
    onRemoved: ({ memberId }, reason) => this.removed.push(`${memberId}: ${reason}`),
  })

  join(id: string, overrides: Partial<JoinRequest> = {}): Result {
    const result = {}
    this.group.join(joinRequest({ clientId: id, ...overrides }), id, this.now, (reply) =>
      Object.assign(result, reply),
    )
    return result
  }

  rejoin(memberId: string, overrides: Partial<JoinRequest> = {}): Result {
    return this.join(memberId, { memberId, ...overrides })
  }

  /** The leader assigns each member its own id, followed by `suffix`. */
  sync(id: string, suffix: string = ''): Result {
    const result = {}
    const assignments = this.group
      .snapshot()
      .members.map(({ memberId }) => ({ memberId, assignment: utf8(memberId + suffix) }))
    this.group.sync(
      { ...this.member(id), protocolType: null, protocolName: null, assignments },
      this.now,
      (reply) => Object.assign(result, reply),
    )
    return result
  }

  member(memberId: string, groupInstanceId: string | null = null): MemberRequest {
    return {
      group: 'g',
      memberId,
      groupInstanceId,
      generationId: this.group.snapshot().generationId,
    }
  }

  advance(ms: number, ...heartbeating: string[]): void {
    for (const end = this.now + ms; this.now < end; ) {
      this.now += 100
      for (const id of heartbeating) this.group.heartbeat(this.member(id), this.now)
      if (this.group.nextDeadline() <= this.now) this.group.tick(this.now)
    }
  }
}

/** Generation 2 with leader `a` and follower `b`. */
function stablePair(leader: Partial<JoinRequest> = {}): Harness {
  const h = new Harness()
  h.join('a', leader)
  h.join('b')
  h.rejoin('a', leader)
  h.sync('a')
  assert.deepEqual(h.sync('b').assignment, utf8('b'))
  return h
}

test("each new member extends a Kafka group's initial delay, and members vote for the protocol", () => {
  const h = new Harness()
  const a = h.join('a', { initialDelayMs: 3000, protocols: protocols('range', 'sticky') })
  h.advance(2000)
  for (const id of ['b', 'c'])
    h.join(id, { initialDelayMs: 3000, protocols: protocols('other', 'sticky', 'range') })
  h.advance(2900)
  assert.equal(a.status, undefined)
  h.advance(100)
  assert.deepEqual([a.generationId, a.leader, a.protocolName], [1, 'a', 'sticky'])
})

test('invalid joins are refused and leave a Kafka group stable', () => {
  const h = stablePair()
  const cases: [Partial<JoinRequest>, string][] = [
    [{ sessionTimeoutMs: 5999 }, 'INVALID_SESSION_TIMEOUT'],
    [{ sessionTimeoutMs: 1_800_001 }, 'INVALID_SESSION_TIMEOUT'],
    [{ sessionTimeoutMs: 1, protocolType: 'connect' }, 'INVALID_SESSION_TIMEOUT'],
    [{ protocolType: 'connect' }, 'INCONSISTENT_GROUP_PROTOCOL'],
    [{ protocols: protocols('sticky') }, 'INCONSISTENT_GROUP_PROTOCOL'],
    [{ protocols: [] }, 'INCONSISTENT_GROUP_PROTOCOL'],
    [
      { protocols: [{ name: 'range', metadata: new Uint8Array(2 ** 20) }] },
      'GROUP_MAX_SIZE_REACHED',
    ],
    [{ memberId: 'unknown' }, 'UNKNOWN_MEMBER_ID'],
    [{ requiresMemberId: true }, 'MEMBER_ID_REQUIRED'],
  ]
  for (const [request, status] of cases) assert.equal(h.join('c', request).status, status)
  h.advance(6000, 'a', 'b')
  assert.equal(h.rejoin('c').status, 'UNKNOWN_MEMBER_ID', 'the issued id has expired')
  assert.equal(h.group.snapshot().phase, 'Stable')
})

test('a rejoining non-leader member starts a rebalance only if its metadata changed', () => {
  const h = stablePair()
  const old = h.member('a')
  assert.equal(h.rejoin('b').generationId, 2)
  const b = h.rejoin('b', { protocols: [{ name: 'range', metadata: utf8('revoked') }] })
  assert.equal(h.group.heartbeat(old, 0), 'REBALANCE_IN_PROGRESS')
  assert.equal(h.group.checkCommit(old, 0), 'NONE')
  h.rejoin('a')
  assert.equal(b.generationId, 3)
  assert.equal(h.group.checkCommit(old, 0), 'ILLEGAL_GENERATION')
  assert.equal(h.group.checkCommit(h.member('a'), 0), 'REBALANCE_IN_PROGRESS')
})

test('a silent Kafka group member is removed at its session timeout', () => {
  const h = stablePair()
  h.advance(5900, 'b')
  assert.equal(h.removed.length, 0)
  h.advance(100, 'b')
  assert.deepEqual(h.removed, ['a: session timeout'])
  assert.equal(h.rejoin('b').leader, 'b')
})

test('a member that only heartbeats during a rebalance is removed at the rebalance timeout', () => {
  const h = stablePair()
  h.join('c')
  h.rejoin('a')
  h.advance(10_000, 'b')
  const c = h.sync('c')
  h.advance(10_000, 'a')
  assert.deepEqual(h.removed, ['b: rebalance timeout', 'a: rebalance timeout'])
  assert.equal(c.status, 'REBALANCE_IN_PROGRESS')
})

test('a static member restarts without a rebalance and fences its predecessor', () => {
  const instance = { groupInstanceId: 'i' }
  const h = stablePair(instance)
  const { generationId, leader, skipAssignment } = h.join('a2', instance)
  assert.deepEqual([generationId, leader, skipAssignment], [2, 'a2', true])
  assert.equal(h.join('a3', { ...instance, canSkipAssignment: false }).leader, 'a2')
  assert.deepEqual(h.sync('a3').assignment, utf8('a'))
  assert.equal(h.group.checkCommit(h.member('a', 'i'), 0), 'FENCED_INSTANCE_ID')
  assert.equal(h.group.heartbeat(h.member('b'), 0), 'NONE')
  assert.deepEqual(h.group.leave([h.member('', 'i'), h.member('x')], 0), [
    'NONE',
    'UNKNOWN_MEMBER_ID',
  ])
})

test('a static member that misses a rebalance stays until its session timeout', () => {
  const h = stablePair({ groupInstanceId: 'i', sessionTimeoutMs: 30_000 })
  h.join('c')
  const b = h.rejoin('b')
  h.advance(10_000)
  assert.equal(b.leader, 'b')
  h.sync('b')
  h.sync('c')
  h.advance(20_000, 'b', 'c')
  assert.deepEqual(h.removed, ['a: session timeout'])
})

test('repeated rebalances back off, and a member that keeps rejoining is removed', () => {
  const h = stablePair()
  const durations = Array.from({ length: 9 }, () => {
    const start = h.now
    h.rejoin('a')
    const b = h.rejoin('b')
    while (b.status === undefined && h.now < 60_000) h.advance(100)
    h.sync('a')
    return h.now - start
  })
  assert.deepEqual(durations, [0, 0, 0, 100, 200, 400, 800, 1600, 2000])
  assert.equal(h.rejoin('a').status, 'UNKNOWN_MEMBER_ID')
  assert.deepEqual(h.removed, ['a: flapping'])
  h.rejoin('b')
  h.advance(2000)
  h.sync('b')
  assert.equal(h.join('a', { requiresMemberId: true }).status, 'MEMBER_ID_REQUIRED')
})

/** A subscription of version 0. */
function subscribed(topics: readonly string[], userData: number = 0): Partial<JoinRequest> {
  const names = topics.flatMap((topic) => [0, topic.length, ...utf8(topic)])
  const metadata = Uint8Array.of(0, 0, 0, 0, 0, topics.length, ...names, 0, 0, 0, 1, userData)
  return { protocols: [{ name: 'range', metadata }] }
}

/** The members that are removed while `starter` starts twelve rebalances within a minute. */
function removedByRejoins(
  starter: 'a' | 'b',
  request: (round: number) => Partial<JoinRequest>,
  assignment: (round: number) => string = () => '',
): string[] {
  const h = stablePair()
  for (let round = 0; round < 12 && h.removed.length === 0; round++) {
    h.rejoin(starter, request(round))
    h.rejoin(starter === 'a' ? 'b' : 'a')
    h.advance(2000)
    h.sync('a', assignment(round))
    h.sync('b')
  }
  return h.removed
}

test('a member may change its subscription any number of times', () => {
  assert.deepEqual(
    removedByRejoins('b', (round) => subscribed([`topic-${round}`])),
    [],
  )
})

test('a leader may rejoin any number of times if the assignment changes', () => {
  assert.deepEqual(
    removedByRejoins('a', () => ({}), String),
    [],
  )
})

test('a member that keeps rejoining for the same topics is removed, whatever else it changes', () => {
  assert.deepEqual(
    removedByRejoins('b', (round) => subscribed(round % 2 ? ['x', 'y'] : ['y', 'x'], round)),
    ['b: flapping'],
  )
})

test('workers with one address and client id are never refused, however often they restart', () => {
  const h = new Harness()
  const shared = { clientId: 'kafkajs' }
  const workers = Array.from({ length: 10 }, (_, i) => `worker-${i}`)
  const rebalance = (): void => {
    for (const id of workers) h.rejoin(id, shared)
    h.advance(2000)
    for (const id of workers) h.sync(id)
  }
  for (const id of workers) h.join(id, shared)
  rebalance()
  for (let restart = 0; restart < 20; restart++) {
    h.group.leave([h.member(workers.shift() ?? '')], h.now)
    const joined = h.join(`new-${restart}`, shared)
    assert.equal(joined.status, undefined, `restart ${restart}`)
    workers.push(`new-${restart}`)
    rebalance()
    assert.equal(h.group.snapshot().members.length, 10)
  }
  assert.ok(h.removed.every((entry) => entry.endsWith(': left')))
})

test('a member that keeps joining and leaving is slowed down, and refused only if it is static', () => {
  for (const groupInstanceId of [null, 'i']) {
    const h = new Harness()
    h.join('a')
    for (let round = 0; round < 10; round++) {
      const joined = h.join('loop', { groupInstanceId })
      h.rejoin('a')
      if (round > 5) assert.equal(joined.status, undefined)
      h.advance(2000)
      assert.equal(joined.status, 'NONE')
      h.group.leave([h.member('loop', groupInstanceId)], h.now)
    }
    const join = (): unknown => h.join('loop', { groupInstanceId }).status
    assert.equal(join(), groupInstanceId === null ? undefined : 'COORDINATOR_LOAD_IN_PROGRESS')
    assert.equal(h.join('loop', { requiresMemberId: true }).status, 'MEMBER_ID_REQUIRED')
    if (groupInstanceId === null) continue
    h.rejoin('a')
    h.advance(2000)
    h.sync('a')
    h.advance(28_000, 'a')
    assert.equal(join(), undefined)
  }
})

test('a Connect worker may start any number of rebalances', () => {
  const connect = { protocolType: 'connect' }
  const h = new Harness()
  h.join('a', connect)
  h.join('b', connect)
  h.rejoin('a', connect)
  for (let connector = 0; connector < 30; connector++) {
    h.sync('a')
    const answers = [h.rejoin('a', connect), h.rejoin('b', connect)]
    assert.deepEqual(
      answers.map(({ status }) => status),
      ['NONE', 'NONE'],
    )
  }
  assert.deepEqual(h.removed, [])
})
