// The range reconciler's data safety rules and staging timeouts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { idOf, nameOf, ReconcilerScript } from './reconciler-script.ts'

const { leaseGraceMs, stageTimeoutMs } = SEGMENT_TIMING

/** A healthy range, so long after its coordinator began. */
function after(ms: number, setup = {}): ReconcilerScript {
  const script = new ReconcilerScript(setup)
  script.passes(ms)
  return script
}

function fenced(): ReconcilerScript {
  const script = after(100)
  script.unfit('A', 'restarted')
  return script
}

/** Every replica has responded to the fence with the same end. */
function answered(end: number): ReconcilerScript {
  const script = fenced()
  for (const name of ['A', 'B', 'C']) script.answers(name, end)
  return script
}

function names(nodes: readonly NodeId[]): string {
  return nodes.map(nameOf).join('')
}

test('the coordinator ignores a fence response from a broker that holds no replica', () => {
  const script = fenced()
  script.answers('D', 9)
  script.answers('A', 2)
  script.answers('B', 2)
  script.answers('C', 2)
  assert.equal(script.last('stage').end, 2)
})

test('the coordinator ignores a fence response sent before the fence or by an earlier boot', () => {
  const script = new ReconcilerScript()
  script.answers('B', 9)
  script.lives('B', true)
  script.passes(50)
  script.unfit('A', 'restarted')
  script.answers('B', 9, { boot: 1 })
  script.answers('A', 2)
  script.answers('C', 3)
  script.passes(1000)
  assert.equal(script.last('stage').end, 3)
})

test("a later fence response may raise a replica's log end, but a reordered one cannot lower it", () => {
  const script = fenced()
  script.answers('A', 4)
  script.answers('B', 6)
  script.answers('B', 5)
  script.answers('C', 4)
  assert.equal(script.last('stage').end, 6)
  assert.equal(script.last('stage').to, idOf('B'))
})

test('a replica that has found damage since its first fence response no longer sets the end', () => {
  const script = fenced()
  script.answers('B', 6)
  script.answers('B', 2, { unsure: 'damage' })
  for (const name of ['A', 'C']) script.answers(name, 4)
  assert.equal(script.last('stage').end, 4)
})

test('the coordinator seals an empty segment at 0, but only after its replicas respond', () => {
  const script = fenced()
  script.passes(2000)
  assert.equal(script.all('stage').length, 0)
  for (const name of ['A', 'B', 'C']) script.answers(name, 0)
  assert.equal(script.last('stage').end, 0)
  script.stored()
  assert.equal(script.last('roll').end, 0)
})

test('after fencing, the coordinator waits for a live replica but not for a dead one', () => {
  const script = fenced()
  script.dies('C')
  script.answers('A', 4)
  script.passes(400)
  assert.equal(script.all('stage').length, 0)
  script.answers('B', 4)
  assert.equal(script.all('stage').length, 1)
})

test('the coordinator waits for a recently active leader, but not for a silent one with an expired lease', () => {
  const script = after(100)
  script.silent()
  script.passes(leaseGraceMs)
  assert.equal(script.all('fence').length, 1)
  script.answers('B', 4)
  script.passes(100)
  assert.equal(script.all('stage').length, 0, 'C may have more')
  script.answers('C', 5)
  assert.equal(script.last('stage').end, 5)
  const heard = fenced()
  heard.answers('B', 4)
  heard.answers('C', 5)
  heard.passes(400)
  assert.equal(heard.all('stage').length, 0)
})

test("staging copies entries from the highest reported high watermark, even a damaged replica's", () => {
  const script = fenced()
  script.answers('A', 9, { unsure: 'damage', highWatermark: 5 })
  script.answers('B', 8, { highWatermark: 3 })
  script.answers('C', 7, { highWatermark: 4 })
  assert.equal(script.last('stage').tailFrom, 5)
})

test('a high watermark reported during staging prevents a seal below it', () => {
  const script = fenced()
  script.answers('A', 4)
  script.answers('B', 5)
  script.passes(600)
  assert.equal(script.last('stage').end, 5)
  script.answers('C', 5, { unsure: 'damage', highWatermark: 6 })
  script.stored()
  script.passes(1000)
  assert.equal(script.all('roll').length, 0)
  assert.match(script.reconciler.fault ?? '', /^damaged/)
})

test('a high watermark reported by a replica that has since died prevents a seal below it', () => {
  const script = fenced()
  script.answers('B', 7, { highWatermark: 7 })
  script.dies('B')
  script.answers('A', 5)
  script.answers('C', 5)
  script.passes(1000)
  assert.equal(script.all('roll').length + script.all('stage').length, 0)
})

test('a roll is not proposed before staging completes, or for an abandoned staging token', () => {
  const script = answered(3)
  const { token, to } = script.last('stage')
  script.passes(300)
  assert.equal(script.all('roll').length, 0)
  script.lives('C', true)
  script.passes(50)
  script.answers('C', 3)
  assert.notEqual(script.last('stage').token, token)
  const outcome = { nextOffsets: [1], stateDigest: 'x' }
  script.reconciler.onStageReport(to, token, outcome, script.nowMs)
  script.passes(50)
  assert.equal(script.all('roll').length, 0)
})

test('only the broker that was asked to stage can confirm that staging is complete', () => {
  const script = answered(3)
  const { token, to } = script.last('stage')
  const other = idOf(to === idOf('B') ? 'C' : 'B')
  script.reconciler.onStageReport(
    other,
    token,
    { nextOffsets: [1], stateDigest: 'x' },
    script.nowMs,
  )
  script.passes(50)
  assert.equal(script.all('roll').length, 0)
})

test("a fail-over waits until the dead leader's lease has expired", () => {
  const script = after(1000)
  script.silent()
  const since = script.nowMs
  script.dies('A')
  script.passes(800)
  script.answers('B', 3)
  script.answers('C', 3)
  script.passes(leaseGraceMs - (script.nowMs - since) - 50)
  assert.equal(script.all('stage').length, 0)
  script.passes(50)
  script.stored()
  assert.equal(script.all('roll').length, 1)
})

const QUICK = { trustsLease: false }

test('a leader that trusts no lease is replaced at once when it is down, even during a roll', () => {
  const script = after(1000, QUICK)
  script.gives('A', { end: 3 })
  script.goesDown('A')
  script.answers('B', 3)
  script.answers('C', 3)
  script.stored()
  assert.deepEqual(script.last('roll').placement.replicas.map(nameOf), ['B', 'C', 'D'])
  assert.equal(script.nowMs, 1000)
})

test('a broker that is down may return, so a restarted replica does not end its segment alone', () => {
  const script = after(1000, { ...QUICK, replicas: 'AB', replicationFactor: 2 })
  script.goesDown('A')
  script.answers('B', 3, { hasRestarted: true })
  script.passes(60_000)
  assert.equal(script.all('stage').length, 0)
})

test('a leader that answers acks=1 keeps its records if it returns within its lease', () => {
  const script = after(1000)
  script.goesDown('A')
  script.answers('B', 3)
  script.answers('C', 3)
  script.passes(leaseGraceMs - 100)
  script.lives('A')
  script.passes(50)
  script.answers('A', 9)
  assert.deepEqual(
    script.all('stage').map(({ end }) => end),
    [9],
  )
})

test('a mark for acks=1 that overtakes a quick roll makes it wait for the lease', () => {
  const script = after(1000, QUICK)
  script.goesDown('A')
  script.answers('B', 3)
  script.answers('C', 3)
  script.view = { ...script.view, trustsLease: true }
  script.apply({ ...script.view.segment, attempt: 1, leaderAcks: true })
  script.stored()
  script.passes(leaseGraceMs - 50)
  assert.deepEqual([script.all('stage').length, script.all('roll').length], [1, 0])
  script.passes(50)
  assert.equal(script.all('stage').length, 2)
})

test('after an early election, the wait covers the leases that the old coordinator may grant', () => {
  const script = after(1000)
  script.another(1000)
  script.goesDown('A')
  script.answers('B', 3)
  script.answers('C', 3)
  script.passes(1000 + leaseGraceMs - 50)
  assert.equal(script.all('stage').length, 0)
  script.passes(50)
  assert.equal(script.all('stage').length, 1)
})

test("the coordinator withholds a fenced segment's lease until the roll commits", () => {
  const script = new ReconcilerScript()
  assert.equal(script.reconciler.isLeaseWithheld, false)
  script.silent()
  script.dies('A')
  script.passes(800)
  assert.equal(script.all('fence').length > 0, true)
  assert.equal(script.reconciler.isLeaseWithheld, true)
  script.heard()
  script.passes(100)
  script.answers('B', 3)
  script.answers('C', 3)
  script.passes(leaseGraceMs - script.nowMs)
  script.stored()
  assert.equal(script.all('roll').length, 1)
  script.commits()
  assert.equal(script.reconciler.isLeaseWithheld, false)
})

test('a fail-over waits for the lease of a leader that reports a damaged disk', () => {
  const script = after(500)
  script.unfit('A', 'damaged')
  script.answers('B', 3)
  script.answers('C', 3)
  script.passes(leaseGraceMs - 100)
  script.silent()
  assert.equal(script.all('stage').length, 0)
  script.passes(100)
  assert.equal(script.all('stage').length, 1)
})

test('a fail-over does not wait for the lease of a leader that is known to have restarted', () => {
  const script = after(500)
  script.dies('A')
  script.lives('A', true)
  script.passes(50)
  script.answers('B', 3)
  script.answers('C', 3)
  script.answers('A', 3)
  script.stored()
  assert.equal(script.all('roll').length, 1)
})

test('a segment end reported by a leader before its restart is not trusted', () => {
  const script = after(500)
  script.gives('A', { end: 9, highWatermark: 2 })
  script.lives('A', true)
  script.passes(50)
  script.answers('A', 3)
  script.answers('B', 4)
  script.answers('C', 4)
  assert.equal(script.last('stage').end, 4)
  assert.notEqual(script.last('stage').to, idOf('A'))
})

test('the coordinator accepts a roll request only from the leader and for the current attempt', () => {
  const script = after(100)
  script.gives('B', { end: 9 })
  script.gives('A', { end: 9, attempt: 1 })
  script.passes(200)
  assert.equal(script.all('stage').length, 0)
})

test("while a roll's outcome is unknown, no different roll is proposed for the same attempt", () => {
  const script = answered(3)
  script.stored()
  const first = script.last('roll')
  script.outcome('unknown')
  for (const name of ['A', 'B', 'C']) script.lives(name, true)
  for (const name of ['A', 'B', 'C']) script.answers(name, 4)
  script.passes(20_000)
  for (const roll of script.all('roll')) assert.deepEqual(roll, first)
  assert.equal(script.last('cancel').attempt, 0)
  script.commits()
  script.stored()
  assert.equal(script.last('roll').attempt, 1)
  assert.equal(script.last('roll').end, 4)
})

test('a refused roll is proposed again with a new staging token', () => {
  const script = answered(3)
  script.stored()
  script.outcome('refused')
  script.passes(500)
  script.stored()
  const [first, second] = script.all('roll')
  assert.notEqual(first?.placement.token, second?.placement.token)
})

test('no successor segment opens on fewer brokers than min_insync_replicas', () => {
  const script = after(100, { brokers: 3, minInsync: 3 })
  script.dies('C')
  script.passes(500)
  assert.equal(script.all('ask-end').length, 0)
  script.gives('A', { end: 3 }, 'C')
  assert.equal(script.all('stage').length, 0)
  assert.equal(script.last('end-refused').code, 'NOT_ENOUGH_REPLICAS')
  assert.match(script.reconciler.fault ?? '', /^too few brokers/)
})

test('a roll replaces only the failed follower and keeps the other replicas', () => {
  for (const failed of ['B', 'C']) {
    const script = after(100, { brokers: 6 })
    script.gives('A', { end: 3 }, failed)
    assert.equal(names(script.last('stage').replicas), failed === 'B' ? 'ACD' : 'ABD')
  }
})

test('a roll reuses recently failed brokers if there would otherwise be too few', () => {
  const script = after(100, { brokers: 3, minInsync: 3 })
  script.gives('A', { end: 3 }, 'B')
  assert.equal(names(script.last('stage').replicas).split('').sort().join(''), 'ABC')
})

test('when a roll must reuse a failed broker, it picks the one that failed longest ago', () => {
  const script = after(100, { brokers: 3 })
  script.gives('A', { end: 3 }, 'C')
  assert.equal(names(script.last('stage').replicas), 'AB')
  script.notStored('B')
  script.passes(1000)
  assert.equal(names(script.last('stage').replicas), 'AC')
})

test('the range reconciler is idle when healthy, or when under-replicated with no spare broker', () => {
  const script = after(100)
  assert.equal(script.reconciler.idle, true)
  script.drains('C')
  script.passes(100)
  assert.equal(script.reconciler.idle, false)
  assert.equal(script.last('ask-end').why, 'drained')
  const alone = new ReconcilerScript({ brokers: 2, replicas: 'AB' })
  alone.passes(100)
  assert.equal(alone.reconciler.idle, true)
  assert.match(alone.reconciler.fault ?? '', /^under-replicated/)
  alone.joins('C')
  alone.passes(100)
  assert.equal(alone.reconciler.idle, false)
})

test('a follower that keeps failing is excluded from new segments for longer, up to a limit', () => {
  const script = new ReconcilerScript({ brokers: 3 })
  const pauses: number[] = []
  script.passes(100)
  for (let round = 0; round < 4; round++) {
    script.gives('A', { end: 3 }, 'C')
    script.stored()
    script.commits()
    const since = script.nowMs
    assert.equal(names(script.view.segment.replicas), 'AB')
    const asked = script.all('ask-end').length
    while (script.all('ask-end').length === asked) script.passes(100)
    pauses.push(script.nowMs - since)
    script.gives('A', { end: 3, why: 'under-replicated' })
    script.stored()
    script.commits()
    script.passes(500)
  }
  assert.ok((pauses[0] as number) > 5000 && (pauses[1] as number) > (pauses[0] as number))
  assert.ok((pauses.at(-1) as number) < 15_000)
})

test("a dead broker's fence response is not used until the broker returns", () => {
  const script = fenced()
  script.answers('B', 5)
  script.dies('B')
  script.answers('A', 9, { unsure: 'damage' })
  script.answers('C', 9, { unsure: 'damage' })
  script.passes(2000)
  assert.equal(script.all('stage').length, 0)
  assert.match(script.reconciler.fault ?? '', /^unavailable/)
  script.lives('B')
  script.passes(50)
  assert.equal(script.last('stage').end, 5)
})

test('an operator can force-seal a segment with an uncertain end, and the loss is reported', () => {
  const script = fenced()
  assert.equal(script.reconciler.forceable, undefined)
  script.answers('A', 9, { unsure: 'damage', highWatermark: 7 })
  script.dies('B')
  script.dies('C')
  script.passes(1000)
  assert.deepEqual(script.reconciler.forceable, {
    answers: [{ node: idOf('A'), end: 9, unsure: 'damage' }],
    silent: [idOf('B'), idOf('C')],
    highWatermark: 7,
  })
  assert.match(
    script.reconciler.force({ end: 10, gap: 1000 }) ?? '',
    /no reachable replica has 10 entries/,
  )
  assert.equal(script.all('stage').length, 0)
  assert.equal(script.reconciler.force({ end: 6, gap: 1000 }), undefined)
  script.passes(50)
  const { end, tailFrom, to } = script.last('stage')
  assert.deepEqual([end, tailFrom, to], [6, 6, idOf('A')])
  assert.match(
    script.all('log').at(-2)?.text ?? '',
    /at least 1 entries that were readable are lost/,
  )
  script.stored()
  assert.equal(script.last('roll').why, 'forced')
})

test('a damaged replica is not asked to read its copy while the segment has a safe end', () => {
  const script = fenced()
  script.answers('A', 9, { unsure: 'damage', highWatermark: 7 })
  script.answers('B', 9)
  script.passes(2000)
  assert.equal(script.last('stage').end, 9)
  assert.deepEqual(script.all('count-intact'), [])
})

test('the live damaged replicas of a stuck segment are asked until each has counted in its current boot', () => {
  const script = fenced()
  const damaged = { unsure: 'damage', highWatermark: 7 }
  const ends = () => script.reconciler.forceable?.answers.map(({ end }) => end)
  for (const name of ['A', 'B', 'C']) script.answers(name, 9, damaged)
  script.passes(600)
  script.counts('A', 2)
  script.dies('C')
  script.passes(1000)
  assert.deepEqual(
    script.all('count-intact').map(({ to }) => names(to)),
    ['ABC', 'B'],
  )
  script.counts('B', 5)
  script.answers('B', 9, damaged)
  assert.deepEqual([ends(), script.reconciler.uncountedReplicas], [[2, 5], []])
  assert.match(
    script.reconciler.force({ end: 6, gap: 1000 }) ?? '',
    /no reachable replica has 6 entries/,
  )

  script.lives('B', true)
  script.answers('B', 9, damaged)
  script.counts('B', 5, 1)
  assert.equal(names(script.reconciler.uncountedReplicas), 'B')
  script.counts('B', 4)
  assert.deepEqual(ends(), [2, 4])
})

test('a forced end is abandoned if an undamaged replica responds during staging', () => {
  const script = fenced()
  script.answers('A', 9, { unsure: 'damage', highWatermark: 7 })
  script.dies('B')
  script.dies('C')
  script.passes(1000)
  assert.equal(script.reconciler.force({ end: 6, gap: 1000 }), undefined)
  script.passes(50)
  script.lives('B')
  script.answers('B', 8)
  script.stored()
  script.passes(50)
  assert.equal(script.all('roll').length, 0)
  assert.equal(script.reconciler.forceable, undefined)
  assert.match(
    script.reconciler.force({ end: 6, gap: 1000 }) ?? '',
    /can be sealed without forcing/,
  )
  script.answers('C', 8)
  assert.equal(script.last('stage').end, 8)
})

test('an operator can force-seal a segment that has lost committed entries', () => {
  const script = fenced()
  script.answers('A', 4, { unsure: 'damage', highWatermark: 7 })
  script.answers('B', 5)
  script.answers('C', 5)
  assert.match(script.reconciler.fault ?? '', /^damaged/)
  assert.equal(script.reconciler.forceable?.answers.length, 3)
  assert.equal(script.reconciler.force({ end: 5, gap: 1000 }), undefined)
  script.passes(50)
  const { end, to } = script.last('stage')
  assert.deepEqual([end, to], [5, idOf('B')])
  script.stored()
  assert.equal(script.last('roll').why, 'forced')
})

test('a follower fenced by an earlier coordinator is immediately eligible for the next segment', () => {
  const script = after(200, { brokers: 4 })
  script.unfit('B', 'fenced')
  script.gives('A', { end: 3, why: 'follower-failed' }, 'B')
  assert.equal(names(script.last('stage').replicas), 'ABC')
})

test('a broker that missed the fence is excluded from new segments for a while, even if not dead', () => {
  const script = after(100, { brokers: 3 })
  script.silent()
  script.passes(2200)
  script.answers('B', 3)
  script.answers('C', 4)
  script.passes(600)
  assert.equal(names(script.last('stage').replicas), 'CB')
  script.stored()
  script.commits()
  script.passes(6000)
  assert.equal(script.all('ask-end').length, 0)
  script.passes(4000)
  assert.equal(script.last('ask-end').why, 'under-replicated')
})

test('the late outcome of an earlier roll proposal does not affect the current proposal', () => {
  const script = answered(3)
  script.stored()
  const first = script.last('roll')
  script.outcome('unknown')
  script.lives('B', true)
  script.passes(500)
  assert.equal(script.all('cancel').length, 1)
  script.reconciler.onProposalOutcome('refused', script.nowMs, first)
  for (const name of ['A', 'B', 'C']) script.answers(name, 3)
  script.passes(200)
  assert.equal(script.all('stage').length, 1)
})

test('a leader that repeatedly cancels its roll because staging fails is replaced', () => {
  const script = new ReconcilerScript()
  script.gives('A', { end: 3 }, 'B')
  script.notStored('C')
  for (let attempt = 0; attempt < 2; attempt++) {
    for (let i = 0; i < 9; i++) {
      script.gives('A', { end: 3 }, 'B')
      script.passes(500)
    }
    assert.equal(script.all('fence').length, 0)
    script.apply({ ...script.view.segment, attempt: attempt + 1 })
  }
  script.gives('A', { end: 3 }, 'B')
  assert.notEqual(script.all('fence').length, 0)
  for (const name of ['A', 'B', 'C']) script.answers(name, 3)
  script.passes(1000)
  // The leader reported B and C as failed. The successor excludes the leader instead of them.
  const { to, replicas } = script.last('stage')
  assert.notEqual(to, idOf('A'))
  assert.deepEqual(
    replicas
      .map((node) => nameOf(node))
      .toSorted()
      .slice(0, 2),
    ['B', 'C'],
  )
})

test('with two coordinators the first committed roll wins, and the other adopts its successor', () => {
  const [first, second] = [answered(3), answered(3)]
  first.stored()
  second.stored()
  first.commits()
  second.apply(first.view.segment)
  second.outcome('refused')
  second.passes(10_000)
  assert.equal(second.all('roll').length, 1)
  assert.equal(second.reconciler.isLeaseWithheld, false)
  assert.equal(second.reconciler.idle, true)
})

test('the staging timeout doubles on each retry when only one replica can be the source', () => {
  const script = fenced()
  script.answers('A', 5)
  script.answers('B', 1, { unsure: 'damage' })
  script.answers('C', 1, { unsure: 'damage' })
  const begun: number[] = []
  while (script.nowMs < 90_000) {
    const before = script.all('stage').at(-1)?.token
    script.passes(50)
    if (script.all('stage').at(-1)?.token !== before) begun.push(script.nowMs)
  }
  const lasted = begun.slice(1).map((at, i) => Math.floor((at - (begun[i] as number)) / 5000))
  assert.deepEqual(lasted.slice(0, 4), [1, 2, 4, 8])
})

test('staging does not time out while it makes progress, and stops blocking other stagings', () => {
  const script = answered(5)
  const { to, token } = script.last('stage')
  const moves = (moved: number): void =>
    script.reconciler.onStageReport(to, token, { moved }, script.nowMs)
  for (let parts = 1; parts <= 30; parts++) {
    script.passes(stageTimeoutMs - 1000)
    moves(parts * 256)
    assert.equal(script.last('stage').token, token)
    assert.equal(script.reconciler.isStaging, parts === 1)
  }
  // Repeating the same report does not count as progress.
  for (let i = 0; i < 9; i++) {
    script.passes(500)
    moves(30 * 256)
  }
  assert.equal(script.last('stage').token, token)
  script.passes(600)
  assert.notEqual(script.last('stage').token, token)
})

test('the staging timeout allows for writing the transferred bytes to disk', () => {
  const script = answered(5)
  const { to, token } = script.last('stage')
  script.reconciler.onStageReport(to, token, { moved: 40 * 1024 * 1024 }, script.nowMs)
  script.passes(stageTimeoutMs + 10_000)
  assert.equal(script.last('stage').token, token)
  script.passes(500)
  assert.notEqual(script.last('stage').token, token)
})

test('a frozen leader that asks for its lease need not repeat its end, and is fenced once it is silent', () => {
  const script = after(100)
  script.gives('A', { end: 9 })
  script.passes(stageTimeoutMs + 500)
  assert.equal(new Set(script.all('stage').map(({ token }) => token)).size, 2)
  assert.equal(script.all('fence').length, 0)
  script.silent()
  script.passes(leaseGraceMs + 100)
  assert.ok(script.all('fence').length > 0)
})

test('a roll settles its segment only if every replica has acknowledged every entry and none is damaged', () => {
  const contents = { digest: 'digest', bytes: 900 }
  for (const [given, failed, settles] of [
    [{ end: 9, highWatermark: 9 }, '', true],
    [{ end: 9, highWatermark: 8 }, '', false],
    [{ end: 9, highWatermark: 9, why: 'damaged' }, '', false],
    [{ end: 9, highWatermark: 9 }, 'B', false],
  ] as const) {
    const script = after(100)
    script.gives('A', given, failed)
    const report = { nextOffsets: [9], stateDigest: 'state', contents }
    script.reconciler.onStageReport(idOf('A'), script.last('stage').token, report, script.nowMs)
    script.passes(50)
    assert.deepEqual(script.last('roll').contents, settles ? contents : undefined)
  }
})
