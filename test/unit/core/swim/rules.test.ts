// SWIM rules that the cluster simulation rarely reaches, tested on one or two members.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../../src/base/address.ts'
import { Swim } from '../../../../src/core/swim/swim.ts'
import { SWIM_SETTINGS } from '../../../../src/core/swim/types.ts'
import type { MemberState, SyncRequest } from '../../../../src/model/cluster/swim.ts'
import {
  at,
  Bench,
  idOf,
  memberOf,
  NAMED,
  news,
  OTHER_CLUSTER,
  packetOf,
  profileOf,
} from './harness.ts'

function alive(...members: readonly number[]) {
  return members.map((n) => news(memberOf(n, 'alive')))
}

test('the SWIM view is unstable while a member is suspect, and its version changes on a death', () => {
  const bench = new Bench()
  bench.hear(1, alive(1, 2, 3))
  const { version } = bench.swim.view()
  assert.equal(bench.swim.view().stableSince, bench.now)
  bench.now += 100
  bench.hear(1, [news(memberOf(2, 'suspect'), 1)])
  assert.equal(bench.swim.view().stableSince, undefined)
  assert.equal(bench.swim.view().version, version)
  bench.now += 100
  bench.hear(1, [news(memberOf(2, 'alive', { incarnation: 1 }))])
  assert.equal(bench.swim.view().stableSince, bench.now)
  assert.equal(bench.swim.view().version, version)
  bench.now += 100
  bench.hear(1, [news(memberOf(2, 'dead', { incarnation: 1 }))])
  assert.equal(bench.swim.view().version, version + 1)
  assert.deepEqual(
    bench.swim.view().members.map(({ member }) => member.node),
    [0, 1, 3].map(idOf),
  )
})

test("the SWIM view version changes with a member's address, but not with its load", () => {
  const bench = new Bench()
  bench.hear(1, alive(1))
  const { version } = bench.swim.view()
  const loaded = profileOf(1, { loadBytes: 77 })
  bench.hear(1, [news(memberOf(1, 'alive', { incarnation: 1, profile: loaded }))])
  assert.equal(bench.swim.view().version, version)
  assert.equal(bench.swim.view().members[1]?.member.profile.loadBytes, 77)
  const moved = profileOf(1, { client: at(7) })
  bench.hear(1, [news(memberOf(1, 'alive', { incarnation: 2, profile: moved }))])
  assert.equal(bench.swim.view().version, version + 1)
})

test('a flapping SWIM member is damped, and suspecting it leaves the view stable', () => {
  const bench = new Bench()
  bench.hear(1, alive(1, 2, 3))
  for (let incarnation = 1; incarnation <= 2; incarnation++) {
    bench.hear(1, [news(memberOf(2, 'dead', { incarnation: incarnation - 1 }))])
    bench.hear(1, [news(memberOf(2, 'alive', { incarnation }))])
  }
  assert.ok(bench.events.some(({ kind }) => kind === 'held'))
  bench.hear(1, [news(memberOf(2, 'suspect', { incarnation: 2 }), 1)])
  const { stableSince, members } = bench.swim.view()
  assert.notEqual(stableSince, undefined)
  assert.deepEqual(
    members.map(({ held }) => held),
    [false, false, true, false],
  )
})

test('a flapping SWIM member is excluded and reported, and returns after the maximum delay', () => {
  const bench = new Bench({ flapForgivenMs: 3_600_000 })
  bench.hear(1, alive(1, 3))
  let boot = 1
  for (; boot < 12; boot++) bench.hear(1, [news(memberOf(2, 'alive', { boot }))])
  const last = bench.events.findLast(({ kind }) => kind === 'held')
  assert.ok(last?.kind === 'held' && last.leftOut && last.holdMs === SWIM_SETTINGS.holdMaxMs)
  bench.now += SWIM_SETTINGS.holdMaxMs
  bench.swim.tick(bench.now)
  assert.ok(bench.swim.view().members.every(({ held }) => !held))
})

test('when many SWIM members flap, a network fault is assumed and few are damped', () => {
  const bench = new Bench()
  const others = [1, 2, 3, 4]
  for (let boot = 1; boot < 6; boot++) {
    bench.hear(
      9,
      others.map((n) => news(memberOf(n, 'alive', { boot }))),
    )
  }
  assert.equal(bench.swim.view().members.filter(({ held }) => held).length, 1)
})

test('dead SWIM members are forgotten by age and count, and gossip does not add them back', () => {
  const bench = new Bench({ deadMax: 3, forgetMs: 1_000_000 })
  for (let n = 1; n <= 5; n++) {
    bench.hear(9, alive(n))
    bench.hear(9, [news(memberOf(n, 'dead'))])
    bench.now += 10
  }
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((n) => bench.stateOf(n)),
    [undefined, undefined, 'dead', 'dead', 'dead'],
  )
  bench.hear(9, [news(memberOf(1, 'dead'))])
  bench.synced(9, [news(memberOf(2, 'dead')), news(memberOf(6, 'left'))])
  assert.equal(bench.stateOf(1) ?? bench.stateOf(2) ?? bench.stateOf(6), undefined)
  bench.pass(1_100_000)
  assert.equal(bench.stateOf(3), undefined)
  assert.equal(bench.events.filter(({ kind }) => kind === 'forgotten').length, 5)
})

test('dead SWIM members are probed with a bounded backoff', () => {
  const bench = new Bench()
  bench.hear(9, alive(1))
  bench.hear(9, [news(memberOf(1, 'dead'))])
  const since = bench.now
  const times: number[] = []
  while (times.length < 12) {
    bench.sent = []
    bench.pass(100)
    for (const { packet } of bench.sent) if (packet.body.kind === 'ping') times.push(bench.now)
  }
  const pauses = times.map((time, i) => time - (times[i - 1] ?? since))
  assert.ok((pauses[0] ?? 0) <= 1.5 * SWIM_SETTINGS.deadProbeMinMs + 100)
  assert.ok(Math.max(...pauses) <= 1.25 * SWIM_SETTINGS.deadProbeMaxMs + 100)
  assert.ok((pauses.at(-1) ?? 0) >= 0.75 * SWIM_SETTINGS.deadProbeMaxMs - 100)
})

test('a death learned from a state sync, or from a peer that thinks this member dead, is only a suspicion', () => {
  const bench = new Bench()
  bench.hear(9, alive(1, 2, 3))
  bench.synced(9, [news(memberOf(1, 'dead'))])
  assert.equal(bench.stateOf(1), 'suspect')
  bench.hear(9, [news(memberOf(0, 'dead', { nonce: 0 })), news(memberOf(3, 'dead'))])
  assert.equal(bench.stateOf(3), 'suspect')
  bench.hear(9, [news(memberOf(2, 'dead'))])
  assert.equal(bench.stateOf(2), 'dead')
})

test('a SWIM ping addressed to another node id is not acknowledged', () => {
  const bench = new Bench()
  bench.hear(1, alive(1), { kind: 'ping', sequence: 5, to: idOf(4) })
  assert.ok(bench.sent.every(({ packet }) => packet.body.kind !== 'ack'))
  assert.equal(bench.swim.counters.misdirected, 1)
  bench.hear(1, [], { kind: 'ping', sequence: 5, to: idOf(0) })
  assert.ok(bench.sent.some(({ packet }) => packet.body.kind === 'ack'))
})

test('a SWIM member stops on a refusal of its current boot, but not of an earlier boot', () => {
  const bench = new Bench()
  bench.hear(1, [], { kind: 'refused', refused: { boot: 0, nonce: 5 }, boot: 1 })
  assert.ok(bench.events.every(({ kind }) => kind !== 'refused'))
  bench.hear(1, [], { kind: 'refused', refused: { boot: 1, nonce: 0 }, boot: 4 })
  assert.deepEqual(bench.events.at(-1), { kind: 'refused', boot: 4 })
  assert.equal(bench.swim.nextTick, Number.POSITIVE_INFINITY)
})

test('a SWIM member that is refused while leaving counts as departed', () => {
  const bench = new Bench()
  bench.hear(1, alive(1))
  bench.swim.leave(bench.now)
  bench.take()
  assert.ok(bench.events.every(({ kind }) => kind !== 'departed'))
  bench.hear(1, [], { kind: 'refused', refused: { boot: 1, nonce: 0 }, boot: 4 })
  assert.deepEqual(bench.events.at(-1), { kind: 'departed' })
})

test('a SWIM member ignores packets from itself', () => {
  const bench = new Bench()
  bench.receive(packetOf(0, { body: { kind: 'ping', sequence: 1, to: idOf(0) } }))
  assert.equal(bench.sent.length, 0)
})

test('load changes are gossiped periodically, and address changes immediately', () => {
  const bench = new Bench()
  const { swim } = bench
  const incarnations = (): number => swim.table.self.incarnation
  bench.now += 10
  swim.setProfile(profileOf(0, { loadBytes: 1 }), bench.now)
  for (let load = 2; load <= 20; load++) {
    bench.pass(100)
    swim.setProfile(profileOf(0, { loadBytes: load }), bench.now)
  }
  assert.equal(incarnations(), 1)
  bench.pass(SWIM_SETTINGS.loadEveryMs)
  assert.equal(incarnations(), 2)
  assert.equal(swim.table.self.profile.loadBytes, 20)
  swim.setProfile(profileOf(0, { client: at(3), loadBytes: 20 }), bench.now)
  assert.equal(incarnations(), 3)
})

test('a SWIM packet carries a bounded number of leader hints, and all are eventually sent', () => {
  const bench = new Bench()
  bench.hear(1, alive(1))
  for (let shard = 0; shard < 100; shard++) {
    bench.swim.lead({ shard, term: 3, leader: idOf(0) }, bench.now)
  }
  bench.sent = []
  bench.pass(10_000)
  const loads = bench.sent.map(({ packet }) => packet.hints)
  assert.ok(loads.every(({ length }) => length <= SWIM_SETTINGS.hintsPerPacket))
  const times = new Map<number, number>()
  for (const { shard } of loads.flat()) times.set(shard, (times.get(shard) ?? 0) + 1)
  assert.equal(times.size, 100)
  assert.ok([...times.values()].every((count) => count === SWIM_SETTINGS.retransmits))
})

test('a joining SWIM member tries three seeds at a time, so a silent one delays no other, and retries all', () => {
  const bench = new Bench()
  const swim = new Swim({ ...bench.swim.options, cluster: undefined, node: idOf(5) }, bench.now)
  swim.join([at(1), at(2), at(3), at(4)], bench.now)
  const tried: string[] = []
  const runFor = (ms: number): void => {
    while (swim.nextTick <= bench.now + ms) {
      swim.tick(swim.nextTick)
      for (const { to } of swim.take().syncs) tried.push(to.host)
    }
  }
  runFor(500)
  assert.equal(new Set(tried).size, 3)
  runFor(20_000)
  for (const host of ['h1', 'h2', 'h3', 'h4']) {
    assert.ok(tried.filter((one) => one === host).length >= 2, `${host} in ${tried.join(' ')}`)
  }
})

test('a SWIM member relays a bounded number of indirect pings', () => {
  const bench = new Bench()
  for (let sequence = 0; sequence < 300; sequence++) {
    bench.hear(1, [], { kind: 'ping-request', sequence, target: idOf(7), address: at(7) })
  }
  assert.equal(bench.sent.filter(({ packet }) => packet.body.kind === 'ping').length, 256)
  assert.equal(bench.swim.counters.dropped, 44)
})

test('when a SWIM member presumed dead returns, other deaths are no longer gossiped', () => {
  const bench = new Bench()
  bench.hear(9, alive(1, 2))
  bench.hear(9, [news(memberOf(1, 'dead')), news(memberOf(2, 'dead'))])
  bench.hear(9, [news(memberOf(1, 'alive', { incarnation: 1 }))])
  bench.sent = []
  bench.pass(1000)
  const told = bench.sent.flatMap(({ to, packet }) => (to.host === 'h1' ? packet.updates : []))
  assert.ok(told.length > 0)
  assert.ok(told.every(({ member }) => member.state !== 'dead'))
})

test('a SWIM probe missed before a restart does not count against the restarted member', () => {
  const bench = new Bench()
  bench.hear(9, alive(1, 2))
  const asks = (n: number): boolean =>
    bench.sent.some(({ to, packet }) => packet.body.kind === 'ping' && to.host === `h${n}`)
  while (!asks(1)) bench.pass(10)
  bench.hear(9, [news(memberOf(1, 'alive', { boot: 2 }))])
  bench.pass(SWIM_SETTINGS.periodMs)
  assert.equal(bench.stateOf(1), 'alive')
})

function asked(cluster: SyncRequest['cluster'], change: Partial<SyncRequest> = {}): SyncRequest {
  const updates = alive(1)
  return { kind: 'sync', cluster, from: idOf(1), boot: 1, nonce: 1, updates, hints: [], ...change }
}

test('a SWIM state sync is served to members and new brokers, and otherwise refused with a reason', () => {
  const bench = new Bench()
  const { swim } = bench
  const reason = (request: SyncRequest): string => {
    const answer = swim.answerSync(request, bench.now)
    return answer.kind === 'sync-refused' ? answer.reason : answer.kind
  }
  assert.equal(reason(asked(OTHER_CLUSTER)), 'other-cluster')
  assert.equal(bench.stateOf(1), undefined)
  assert.equal(reason(asked(undefined)), 'sync-answer')
  assert.equal(reason(asked(NAMED)), 'sync-answer')
  assert.equal(bench.stateOf(1), 'alive')
  assert.equal(reason(asked(NAMED, { nonce: 5 })), 'old-life')
  assert.equal(reason(asked(NAMED, { boot: 0 })), 'old-life')
  assert.equal(reason(asked(NAMED, { from: idOf(0), nonce: 0 })), 'itself')
  swim.leave(bench.now)
  assert.equal(reason(asked(NAMED)), 'no-member')
})

test('a SWIM member requests a state sync from senders that stay unknown, up to a limit', () => {
  // A probe that gets no answer in time would start a sync too.
  const bench = new Bench({ periodMs: 10_000, pingTimeoutMs: 3000 })
  bench.receive(packetOf(1), at(1))
  bench.receive(packetOf(2), at(2))
  bench.hear(9, alive(2))
  bench.pass(1500)
  assert.ok(bench.asked.some(({ host }) => host === 'h1'))
  assert.ok(bench.asked.every(({ host }) => host !== 'h2'))
  for (let n = 10; n < 40; n++) bench.receive(packetOf(n), at(n))
  assert.ok(bench.swim.counters.dropped >= 10)
})

// Contact between different SWIM clusters, and cluster restart.

function byHost(a: Address, b: Address): number {
  return a.host < b.host ? -1 : 1
}

test('SWIM packets from another cluster are counted, reported once and ignored', () => {
  const bench = new Bench()
  const body = { kind: 'ping', sequence: 1, to: idOf(0) } as const
  const packet = packetOf(1, { cluster: OTHER_CLUSTER, body, updates: alive(1) })
  for (let i = 0; i < 3; i++) bench.receive(packet)
  assert.equal(bench.swim.counters.foreign, 3)
  assert.equal(bench.stateOf(1), undefined)
  assert.equal(bench.sent.length, 0)
  const told = bench.events.filter(({ kind }) => kind === 'foreign-cluster')
  assert.deepEqual(told, [
    { kind: 'foreign-cluster', cluster: OTHER_CLUSTER, from: at(9), yields: true },
  ])
})

test('only a single-broker cluster yields to another, and only to a larger or older one', () => {
  const own = 5000
  const yields = (foundedMs: number, lone: boolean, known: readonly MemberState[]): unknown => {
    const bench = new Bench()
    // Unknown members are not added in the dead or left state.
    for (const [i, state] of known.entries()) {
      bench.hear(1, [news(memberOf(i + 2, 'alive'))])
      bench.hear(1, [news(memberOf(i + 2, state))])
    }
    bench.receive(packetOf(1, { cluster: { ...OTHER_CLUSTER, foundedMs, lone } }))
    const told = bench.events.find(({ kind }) => kind === 'foreign-cluster')
    return told?.kind === 'foreign-cluster' ? told.yields : undefined
  }
  for (const foundedMs of [own - 1, own, own + 1]) {
    assert.equal(yields(foundedMs, false, []), true)
    assert.equal(yields(foundedMs, false, ['left']), true)
    for (const lone of [true, false]) {
      for (const state of ['alive', 'suspect', 'dead'] as const) {
        assert.equal(yields(foundedMs, lone, [state, 'left']), false)
      }
    }
  }
  // At one time the lower id is the older.
  assert.deepEqual(
    [own - 1, own, own + 1].map((ms) => yields(ms, true, [])),
    [true, false, false],
  )
})

test('a restarted SWIM member contacts its saved peers and does not yield to another cluster', () => {
  const bench = new Bench({}, [at(3), at(4), at(0)])
  assert.deepEqual(bench.asked.toSorted(byHost), [at(3), at(4)])
  bench.receive(packetOf(1, { cluster: { ...OTHER_CLUSTER, lone: false } }))
  const told = bench.events.filter(({ kind }) => kind !== 'member')
  assert.deepEqual(told, [
    {
      kind: 'foreign-cluster',
      cluster: { ...OTHER_CLUSTER, lone: false },
      from: at(9),
      yields: false,
    },
  ])
  bench.synced(3, alive(3))
  assert.equal(bench.events.at(-1)?.kind, 'joined')
})

test('a single-broker cluster yields to a younger cluster once that one has more members', () => {
  const bench = new Bench()
  const young = { ...OTHER_CLUSTER, foundedMs: 6000 }
  for (const lone of [true, true, false, false]) {
    bench.receive(packetOf(1, { cluster: { ...young, lone } }))
  }
  const told = bench.events.flatMap((one) => (one.kind === 'foreign-cluster' ? [one.yields] : []))
  assert.deepEqual(told, [false, true])
})
