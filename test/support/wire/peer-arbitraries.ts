// Generators for valid messages between brokers.

import { ERRORS, type ErrorCode } from '../../../src/base/errors.ts'
import { DISK_STATES, PEER_PORTS } from '../../../src/model/cluster/faults.ts'
import {
  type AppendAnswer,
  type Entry,
  type Members,
  type Message,
  type Payload,
  REFUSALS,
} from '../../../src/model/cluster/raft.ts'
import { type NodeId, nodeId, type TopicId } from '../../../src/model/ids.ts'
import { END_REASONS } from '../../../src/model/segment/ends.ts'
import type { SegmentKey } from '../../../src/model/segment/key.ts'
import type { SegmentMessage } from '../../../src/wire/peer/segments.ts'
import type { PeerMessage, ShardMessage } from '../../../src/wire/peer/shards.ts'
import { fc } from '../fast-check.ts'

export const FROM: NodeId = nodeId('a'.repeat(32))
export const TO: NodeId = nodeId('b'.repeat(32))

/** All sizes alike: most arbitrary integers would be huge. */
export const whole: fc.Arbitrary<number> = fc
  .tuple(fc.nat(52), fc.maxSafeNat())
  .map(([bits, value]) => value % 2 ** (bits + 1))
const index = whole.map((value) => Math.min(value, Number.MAX_SAFE_INTEGER - 100))
const text = fc.string({ unit: 'binary', maxLength: 20 })
const token = fc.stringMatching(/^[\w-]{0,64}$/)
const bytes = fc.uint8Array({ maxLength: 40 })
const node = fc.stringMatching(/^[0-9a-f]{32}$/) as fc.Arbitrary<NodeId>
const leader = fc.option(fc.record({ node, term: whole }), { nil: undefined })
const nodes = fc.array(node, { maxLength: 5 })
export const members: fc.Arbitrary<Members> = fc.record({ voters: nodes, learners: nodes })

const payload: fc.Arbitrary<Payload> = fc.oneof(
  fc.constant({ kind: 'empty' } as const),
  fc.record({ kind: fc.constant('command' as const), id: text, data: bytes }),
  fc.record({ kind: fc.constant('members' as const), id: text, members }),
)
export const entry: fc.Arbitrary<Entry> = fc.record({ index, term: whole, payload })

function following(prevIndex: number): fc.Arbitrary<readonly Entry[]> {
  return fc
    .array(fc.record({ term: whole, payload }), { maxLength: 4 })
    .map((entries) => entries.map((rest, i) => ({ index: prevIndex + 1 + i, ...rest })))
}

const part = fc
  .record({ offset: index, bytes, behind: fc.nat(50) })
  .map(({ offset, bytes, behind }) => ({
    offset,
    bytes,
    totalBytes: offset + bytes.length + behind,
  }))

const result: fc.Arbitrary<AppendAnswer['result']> = fc.oneof(
  fc.constant({ ok: true } as const),
  fc.record({ ok: fc.constant(true as const), match: whole }),
  fc.record({
    ok: fc.constant(false as const),
    prevIndex: whole,
    hintIndex: whole,
    hintTerm: whole,
  }),
)

const bool = fc.boolean()
const head = { from: fc.constant(FROM), to: fc.constant(TO), term: whole }

/** By kind, so that the compiler misses one that is forgotten. */
const RAFT: { readonly [K in Message['kind']]: fc.Arbitrary<Extract<Message, { kind: K }>> } = {
  vote: fc.record({
    kind: fc.constant('vote'),
    ...head,
    pre: bool,
    transfer: bool,
    lastIndex: whole,
    lastTerm: whole,
  }),
  'vote-answer': fc.record({ kind: fc.constant('vote-answer'), ...head, pre: bool, granted: bool }),
  append: index.chain((prevIndex) =>
    fc.record({
      kind: fc.constant('append'),
      ...head,
      prevIndex: fc.constant(prevIndex),
      prevTerm: whole,
      entries: following(prevIndex),
      commit: whole,
      round: whole,
    }),
  ),
  heartbeat: fc.record({ kind: fc.constant('heartbeat'), ...head, commit: whole, round: whole }),
  'append-answer': fc.record({
    kind: fc.constant('append-answer'),
    ...head,
    round: whole,
    result,
  }),
  snapshot: part.chain((piece) =>
    fc.record({
      kind: fc.constant('snapshot'),
      ...head,
      index: whole,
      snapshotTerm: whole,
      members,
      totalBytes: fc.constant(piece.totalBytes),
      offset: fc.constant(piece.offset),
      bytes: fc.constant(piece.bytes),
      round: whole,
    }),
  ),
  'snapshot-answer': fc.record({
    kind: fc.constant('snapshot-answer'),
    ...head,
    index: whole,
    offset: whole,
    round: whole,
  }),
  'timeout-now': fc.record({ kind: fc.constant('timeout-now'), ...head }),
}
export const raft: fc.Arbitrary<Message> = fc.oneof(...Object.values(RAFT))

const shard = fc.oneof(fc.nat(255), fc.nat(0xffff_ffff))

const hashes = fc.array(fc.nat(0xffff_ffff), { maxLength: 4 })

const SHARD: {
  readonly [K in ShardMessage['kind']]: fc.Arbitrary<Extract<ShardMessage, { kind: K }>>
} = {
  raft: fc.record({ kind: fc.constant('raft'), shard, message: raft }),
  propose: fc.record({
    kind: fc.constant('propose'),
    shard,
    term: whole,
    proposer: text,
    number: whole,
    below: whole,
    command: bytes,
  }),
  'propose-answer': fc.record({
    kind: fc.constant('propose-answer'),
    shard,
    term: whole,
    number: whole,
    refusal: fc.option(fc.constantFrom(...REFUSALS), { nil: undefined }),
    leader,
  }),
  read: fc.record({ kind: fc.constant('read'), shard, id: whole }),
  'read-answer': fc.record({
    kind: fc.constant('read-answer'),
    shard,
    id: whole,
    index: fc.option(whole, { nil: undefined }),
    leader,
  }),
  'feed-request': fc.record({
    kind: fc.constant('feed-request'),
    shard,
    fromIndex: whole,
    held: fc.option(fc.record({ index: whole, bytes: whole }), { nil: undefined }),
  }),
  feed: fc.record({
    kind: fc.constant('feed'),
    shard,
    entries: index.chain(following),
  }),
  'feed-snapshot': part.chain((piece) =>
    fc.record({
      kind: fc.constant('feed-snapshot'),
      shard,
      index: whole,
      term: whole,
      members,
      totalBytes: fc.constant(piece.totalBytes),
      offset: fc.constant(piece.offset),
      bytes: fc.constant(piece.bytes),
    }),
  ),
  'feed-end': fc.record({ kind: fc.constant('feed-end'), shard, leader }),
  elected: fc.record({ kind: fc.constant('elected'), shard, term: whole }),
  'view-request': fc.record({
    kind: fc.constant('view-request'),
    shard,
    subscription: whole,
    start: fc.option(fc.record({ index: whole, covered: hashes }), { nil: undefined }),
    watch: hashes,
  }),
  'view-update': fc.record({
    kind: fc.constant('view-update'),
    shard,
    subscription: whole,
    sequence: whole,
    hasLeader: fc.boolean(),
    leader,
    more: fc.boolean(),
    bytes,
  }),
  'view-end': fc.record({ kind: fc.constant('view-end'), shard, subscription: whole, leader }),
}

const totals = fc.record({
  held: whole,
  heldRate: whole,
  led: whole,
  stickyLed: whole,
  stickyLedRate: whole,
})
const key: fc.Arbitrary<SegmentKey> = fc.record({
  topicId: fc.stringMatching(/^[0-9a-f]{32}$/) as fc.Arbitrary<TopicId>,
  range: whole,
  segment: whole,
})
const why = fc.constantFrom(...END_REASONS)
const few = { maxLength: 4 }
const handover = fc.record({
  key,
  replicas: fc.array(node, few),
  split: fc.option(fc.record({ at: whole, side: fc.constantFrom('left', 'right') }), {
    nil: undefined,
  }),
  workPermille: whole,
})
const delay = fc.record({ meanMs: whole, slowMs: whole, stalledMs: whole })
const shardsAt = fc.array(fc.record({ shard, index: whole }), few)
const failed = fc.array(fc.record({ node, why: text }), few)

const SEGMENT: {
  readonly [K in SegmentMessage['kind']]: fc.Arbitrary<Extract<SegmentMessage, { kind: K }>>
} = {
  'lease-request': fc.record({
    kind: fc.constant('lease-request'),
    seq: whole,
    boot: whole,
    oldestSyncMs: whole,
    stopping: bool,
    diskFull: bool,
    shards: shardsAt,
    unfit: fc.array(fc.record({ key, why, waited: bool }), few),
  }),
  'lease-answer': fc.record({
    kind: fc.constant('lease-answer'),
    seq: whole,
    shards: shardsAt,
    withheld: fc.array(key, few),
  }),
  'ask-end': fc.record({ kind: fc.constant('ask-end'), key, attempt: whole, why }),
  'give-end': fc.record({
    kind: fc.constant('give-end'),
    key,
    boot: whole,
    given: fc.record({ attempt: whole, end: whole, highWatermark: whole, failed, why }),
  }),
  'end-refused': fc.record({
    kind: fc.constant('end-refused'),
    key,
    code: fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[])),
    text,
  }),
  fence: fc.record({ kind: fc.constant('fence'), key }),
  'count-intact': fc.record({ kind: fc.constant('count-intact'), key }),
  'intact-count': fc.record({
    kind: fc.constant('intact-count'),
    key,
    boot: whole,
    entries: whole,
  }),
  'fence-answer': fc.record({
    kind: fc.constant('fence-answer'),
    key,
    answer: fc.record({
      boot: whole,
      end: whole,
      highWatermark: whole,
      unsure: fc.option(text, { nil: undefined }),
    }),
  }),
  'stage-after-gap': fc.record({
    kind: fc.constant('stage-after-gap'),
    key,
    token,
    end: whole,
    gap: whole,
    replicas: nodes,
  }),
  'stage-order': fc.record(
    {
      kind: fc.constant('stage-order'),
      key,
      token,
      end: whole,
      tailFrom: whole,
      replicas: nodes,
      child: fc.record({
        range: whole,
        segment: whole,
        firstPartition: whole,
        endPartition: whole,
        joinToken: token,
      }),
    },
    { requiredKeys: ['kind', 'key', 'token', 'end', 'tailFrom', 'replicas'] },
  ),
  'partition-load': fc.record({
    kind: fc.constant('partition-load'),
    key,
    written: fc.array(fc.record({ partition: whole, bytes: whole }), few),
  }),
  'stage-report': fc.record({
    kind: fc.constant('stage-report'),
    key,
    token,
    report: fc.oneof(
      fc.record({ nextOffsets: fc.array(whole, few), stateDigest: text }),
      fc.record({ failed }),
      fc.record({ moved: whole }),
    ),
  }),
  'load-report': fc.record({
    kind: fc.constant('load-report'),
    freeBytes: whole,
    storedBytes: whole,
    rates: fc.array(fc.record({ key, rate: whole }), few),
  }),
  'broker-load': fc.record({
    kind: fc.constant('broker-load'),
    freeBytes: whole,
    storedBytes: whole,
    totals,
    rates: fc.array(fc.record({ key, rate: whole }), few),
    silent: fc.array(fc.record({ node, totals }), few),
  }),
  'range-rates': fc.record({
    kind: fc.constant('range-rates'),
    rates: fc.array(fc.record({ key, rate: whole }), few),
  }),
  'broker-delays': fc.record({
    kind: fc.constant('broker-delays'),
    evidence: fc.option(text, { nil: undefined }),
    isAsking: bool,
    report: fc.record({
      disk: fc.option(delay, { nil: undefined }),
      eventLoop: delay,
      links: fc.array(fc.record({ node, delay }), few),
      writtenBytesPerSecond: whole,
      ledBytesPerSecond: whole,
      cpuPercent: whole,
    }),
  }),
  'broker-faults': fc.record({
    kind: fc.constant('broker-faults'),
    report: fc.record({
      longestSyncMs: whole,
      disk: fc.constantFrom(...DISK_STATES),
      unreachable: fc.array(
        fc.record({ node, ports: fc.subarray([...PEER_PORTS]), hasRecovered: bool }),
        few,
      ),
    }),
  }),
  'link-probe': fc.record({ kind: fc.constant('link-probe'), id: whole, isAnswer: bool }),
  'access-check': fc.record({
    kind: fc.constant('access-check'),
    checksum: fc.option(fc.nat(0xffffffff), { nil: undefined }),
  }),
  'brokers-down': fc.record({
    kind: fc.constant('brokers-down'),
    signs: fc.array(fc.record({ node, boot: whole }), few),
  }),
  'range-awaited': fc.record({
    kind: fc.constant('range-awaited'),
    key: key.map(({ topicId, range }) => ({ topicId, range })),
  }),
  'broker-work': fc.record({
    kind: fc.constant('broker-work'),
    loadPermille: whole,
    ranges: fc.array(fc.record({ key, workPermille: whole }), few),
  }),
  'work-offer': fc.record({
    kind: fc.constant('work-offer'),
    loadPermille: whole,
    assumedPermille: whole,
    handovers: fc.array(handover, few),
  }),
  'work-move': fc.record({
    kind: fc.constant('work-move'),
    handover,
    fromPermille: whole,
    toPermille: whole,
  }),
  'broker-storage': fc.record({
    kind: fc.constant('broker-storage'),
    disk: fc.record({ usableBytes: whole, availableBytes: whole, storedBytes: whole }),
    progress: fc.record({ bytesLeft: whole, bytesPerSecond: whole, bytesWithoutRoom: whole }),
    incoming: fc.array(fc.record({ server: node, bytes: whole }), few),
    isRelieving: fc.boolean(),
    stuck: fc.array(node, few),
    stopped: fc.array(fc.record({ node, boot: whole, forMs: whole }), few),
  }),
  'ask-load': fc.record({ kind: fc.constant('ask-load') }),
  'balance-turn': fc.record({
    kind: fc.constant('balance-turn'),
    seq: whole,
    movesMax: whole,
    brokers: fc.array(fc.record({ node, totals }), few),
    overloaded: fc.option(fc.array(node, few), { nil: undefined }),
    cooling: fc.array(key, few),
  }),
  'balance-result': fc.record({
    kind: fc.constant('balance-result'),
    seq: whole,
    examined: whole,
    failed: whole,
    moves: fc.array(fc.record({ key, from: fc.array(node, few), to: fc.array(node, few) }), few),
  }),
  'move-range': fc.record({ kind: fc.constant('move-range'), key, replicas: fc.array(node, few) }),
  'range-alerts': fc.record({
    kind: fc.constant('range-alerts'),
    alerts: fc.array(fc.record({ key, text, stuck: fc.boolean() }), { maxLength: 3 }),
  }),
  inspect: fc.record({ kind: fc.constant('inspect'), key }),
  'inspect-answer': fc.record({
    kind: fc.constant('inspect-answer'),
    key,
    boot: whole,
    answer: fc.oneof(
      fc.record({ kind: fc.constant('whole' as const), digest: text }),
      fc.record({ kind: fc.constant('whole' as const), digest: text, bytes: whole }),
      fc.record({ kind: fc.constant('part' as const), end: whole }),
      fc.record({ kind: fc.constant('part' as const), end: whole, ahead: whole }),
      fc.record({ kind: fc.constant('reading' as const), digested: whole }),
      fc.record({ kind: fc.constant('damaged' as const), why: text }),
    ),
  }),
}

export const peerMessage: fc.Arbitrary<PeerMessage> = fc.oneof<fc.Arbitrary<PeerMessage>[]>(
  ...Object.values(SHARD),
  ...Object.values(SEGMENT),
  fc.record({
    kind: fc.constant('heartbeats'),
    shards: fc.array(fc.record({ shard, term: whole, round: whole, commit: whole }), few),
  }),
  fc.record({
    kind: fc.constant('heartbeat-acks'),
    shards: fc.array(fc.record({ shard, term: whole, round: whole }), few),
  }),
)
