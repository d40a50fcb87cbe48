// Messages between coordinators and replicas: leases, rolls, fencing, staging and inspection. Any
// may be lost, so requesters retry. A message that is valid for only one boot of its sender carries
// the boot count.

import { Truncated } from '../../base/cursor.ts'
import { ERRORS, errorCodeOf } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { DelayReport } from '../../model/cluster/delays.ts'
import { DISK_STATES, type FaultReport, PEER_PORTS } from '../../model/cluster/faults.ts'
import { NODE_ID, NODE_IDS, TOPIC_ID } from '../../model/id-bytes.ts'
import {
  END_REASONS,
  type FenceAnswer,
  type InspectAnswer,
  type LeadersEnd,
  type StageReport,
} from '../../model/segment/ends.ts'
import { type SegmentKey, STAGING_TOKEN } from '../../model/segment/key.ts'
import type { ChildTarget } from '../../model/topic/resize.ts'
import { VARINT } from './fields.ts'

const KEY: s.Schema<SegmentKey> = s.struct({ topicId: TOPIC_ID, range: VARINT, segment: VARINT })
const END_REASON = s.choice(END_REASONS)
const FAILED_REPLICAS = s.list(s.struct({ node: NODE_ID, why: s.text }), { count: s.u8 })

const ERROR_CODE = s.convert(s.u16, {
  decode(number) {
    const code = errorCodeOf(number)
    if (ERRORS[code].number !== number) throw new Truncated(`unknown error number ${number}`)
    return code
  },
  encode: (code) => ERRORS[code].number,
})

/** A shard as of an index of its log. */
const SHARD_AT = s.struct({ shard: s.u32, index: VARINT })
export type ShardAt = s.ValueOf<typeof SHARD_AT>

/** An open segment whose replica on the sender has failed or is fenced. */
const UNFIT_SEGMENT = s.struct({
  key: KEY,
  why: END_REASON,
  /** Whether a producer is waiting for the next segment. */
  waited: s.bool,
})
export type UnfitSegment = s.ValueOf<typeof UNFIT_SEGMENT>

const LEADERS_END: s.Schema<LeadersEnd> = s.struct({
  attempt: VARINT,
  end: VARINT,
  highWatermark: VARINT,
  failed: FAILED_REPLICAS,
  why: END_REASON,
})

/** `unsure` and `hasRestarted` exclude each other, and share a byte. */
const DOUBT = s.oneOf<Pick<FenceAnswer, 'unsure' | 'hasRestarted'>>(
  [
    s.struct({ unsure: s.constant(undefined) }),
    s.struct({ unsure: s.text }),
    // From version 8, at feature level 6.
    s.struct({ unsure: s.constant(undefined), hasRestarted: s.constant(true) }),
  ],
  ({ unsure, hasRestarted }) => (unsure !== undefined ? 1 : hasRestarted ? 2 : 0),
)

const FENCE_ANSWER: s.Schema<FenceAnswer> = s.convert(
  s.struct({ boot: VARINT, end: VARINT, highWatermark: VARINT, doubt: DOUBT }),
  {
    decode: ({ doubt, ...counts }): FenceAnswer => Object.assign(counts, doubt),
    encode: (answer) => ({ doubt: answer, ...answer }),
  },
)

const CHILD: s.Schema<ChildTarget> = s.struct({
  range: VARINT,
  segment: VARINT,
  firstPartition: VARINT,
  endPartition: VARINT,
  joinToken: STAGING_TOKEN,
})

const STAGED = { nextOffsets: s.list(VARINT), stateDigest: s.text }

const STAGE_REPORT = s.oneOf<StageReport>(
  [
    s.struct({ failed: FAILED_REPLICAS }),
    s.struct(STAGED),
    s.struct({ moved: VARINT }),
    s.struct({ ...STAGED, contents: s.struct({ digest: s.text, bytes: VARINT }) }),
    s.struct({ failed: FAILED_REPLICAS, tooManyIds: VARINT }),
  ],
  (report) => {
    if ('moved' in report) return 2
    if ('failed' in report) return report.tooManyIds === undefined ? 0 : 4
    return report.contents === undefined ? 1 : 3
  },
)

const WHOLE = { kind: s.constant('whole'), digest: s.text }
const PART = { kind: s.constant('part'), end: VARINT }

const INSPECT_ANSWER = s.oneOf<InspectAnswer>(
  [
    s.struct(WHOLE),
    s.struct(PART),
    s.struct({ kind: s.constant('damaged'), why: s.text }),
    s.struct({ ...PART, ahead: VARINT }),
    s.struct({ kind: s.constant('reading'), digested: VARINT }),
    s.struct({ ...WHOLE, bytes: VARINT }),
  ],
  (answer) => {
    if (answer.kind === 'whole') return answer.bytes === undefined ? 0 : 5
    if (answer.kind === 'part') return answer.ahead === undefined ? 1 : 3
    return answer.kind === 'damaged' ? 2 : 4
  },
)

/** A human-readable fault of a range. */
const RANGE_ALERT = s.struct({
  key: KEY,
  text: s.text,
  /** Writes are blocked until a replica recovers or an operator forces an end. Default: false. */
  stuck: s.omittable(
    s.convert(s.bool, { decode: (is): boolean | undefined => is, encode: Boolean }),
  ),
})
export type RangeAlert = s.ValueOf<typeof RANGE_ALERT>

/** Bytes per second that the sender recently appended to a range as its leader. */
const RANGE_RATE = s.struct({ key: KEY, rate: VARINT })
export type RangeRate = s.ValueOf<typeof RANGE_RATE>

/** `storedBytes` is the size of all local segments. */
const DISK_USAGE = { freeBytes: VARINT, storedBytes: VARINT }
export type DiskUsage = s.Struct<typeof DISK_USAGE>

/** A broker's open segments and their write rates. See core/placement/load-table.ts. */
const TOTALS = s.struct({
  held: VARINT,
  heldRate: VARINT,
  led: VARINT,
  stickyLed: VARINT,
  stickyLedRate: VARINT,
})
const BROKER_TOTALS = s.struct({ node: NODE_ID, totals: TOTALS })

/** A range, or one child of its split, that gets another leader. Work is a share of an event loop. */
const HANDOVER = s.struct({
  key: KEY,
  /** Leader first. */
  replicas: NODE_IDS,
  split: s.optional(s.struct({ at: VARINT, side: s.choice(['left', 'right'] as const) })),
  workPermille: VARINT,
})

const DELAY = s.struct({ meanMs: VARINT, slowMs: VARINT, stalledMs: VARINT })
const DELAY_REPORT: s.Schema<DelayReport> = s.struct({
  disk: s.optional(DELAY),
  eventLoop: DELAY,
  links: s.list(s.struct({ node: NODE_ID, delay: DELAY })),
  writtenBytesPerSecond: VARINT,
  ledBytesPerSecond: VARINT,
  cpuPercent: VARINT,
})

export const FAULT_REPORT: s.Schema<FaultReport> = s.struct({
  longestSyncMs: VARINT,
  disk: s.choice(DISK_STATES),
  unreachable: s.list(
    s.struct({
      node: NODE_ID,
      ports: s.list(s.choice(PEER_PORTS), { count: s.u8 }),
      hasRecovered: s.bool,
    }),
  ),
})

export const SEGMENT_MESSAGES = {
  /** Renews a broker's leases for all shards of one coordinator. */
  'lease-request': s.variant(9, {
    /** Increases within a boot. The lease runs from when the matching request was sent. */
    seq: VARINT,
    boot: VARINT,
    /** Age of the sender's oldest pending write or sync; 0 if there is none. */
    oldestSyncMs: VARINT,
    /** The sender is shutting down, so its open segments should move. */
    stopping: s.bool,
    /** The sender's disk is full, so its open segments should move and it should get no new ones. */
    diskFull: s.bool,
    /** Shards in which the sender leads segments, with its applied index. */
    shards: s.list(SHARD_AT),
    /** The sender's failed replicas, leader or follower. The list may be truncated. */
    unfit: s.list(UNFIT_SEGMENT),
  }),
  'lease-answer': s.variant(10, {
    seq: VARINT,
    /** Granted leases. Each is valid only once the broker has applied the given index. */
    shards: s.list(SHARD_AT),
    /** Fenced segments, which the leases do not cover. */
    withheld: s.list(KEY),
  }),
  /** Asks a segment's leader to stop appending and report its end for a roll. */
  'ask-end': s.variant(11, { key: KEY, attempt: VARINT, why: END_REASON }),
  /** The leader's proposed segment end. Resent until the leader learns the outcome. */
  'give-end': s.variant(12, { key: KEY, boot: VARINT, given: LEADERS_END }),
  /** The segment cannot be ended now: too few brokers. */
  'end-refused': s.variant(13, { key: KEY, code: ERROR_CODE, text: s.text }),
  /** Tells a replica to reject further appends from the leader. */
  fence: s.variant(14, { key: KEY }),
  /** Sent once the fence is durable. */
  'fence-answer': s.variant(15, { key: KEY, answer: FENCE_ANSWER }),
  /** Tells a replica to store the range state at `end`, and the tail, on `replicas`. */
  'stage-order': s.variant(16, {
    key: KEY,
    token: STAGING_TOKEN,
    end: VARINT,
    tailFrom: VARINT,
    replicas: NODE_IDS,
    /** In a split or merge, the range to stage instead of this range's next segment. */
    child: s.omittable(s.optional(CHILD)),
  }),
  'stage-report': s.variant(17, { key: KEY, token: STAGING_TOKEN, report: STAGE_REPORT }),
  /** Asks a replica for the status and digest of a sealed segment. */
  inspect: s.variant(18, { key: KEY }),
  'inspect-answer': s.variant(19, { key: KEY, boot: VARINT, answer: INSPECT_ANSWER }),
  /** A coordinator's current alerts, sent to every broker. Replaces its previous list. */
  'range-alerts': s.variant(20, { alerts: s.list(RANGE_ALERT) }),
  /** Ignored. Release 0.5.0 sends it at feature level 1, which this broker may meet at its start. */
  'load-report': s.variant(21, { ...DISK_USAGE, rates: s.list(RANGE_RATE) }),
  /** The balancer asks a coordinator to roll an open segment onto `replicas`, leader first. */
  'move-range': s.variant(22, { key: KEY, replicas: NODE_IDS }),
  /** A leader's writes since its previous report, for automatic splits and merges. */
  'partition-load': s.variant(23, {
    key: KEY,
    written: s.list(s.struct({ partition: VARINT, bytes: VARINT })),
  }),

  /** Sent to every broker. Replaces the sender's previous report. */
  'broker-load': s.variant(30, {
    ...DISK_USAGE,
    totals: TOTALS,
    /** Only of ranges that the recipient holds or coordinates. */
    rates: s.list(RANGE_RATE),
    /** The segments of brokers that do not report, in the shards that the sender leads. */
    silent: s.list(BROKER_TOTALS),
  }),
  /** Adds to the sender's last report, for ranges that have just rolled onto the recipient. */
  'range-rates': s.variant(31, { rates: s.list(RANGE_RATE) }),
  /** The balancer asks for a `broker-load` now, because ranges have moved. */
  'ask-load': s.variant(32, {}),
  /** The balancer lets a busy broker move some of its ranges. */
  'balance-turn': s.variant(33, {
    seq: VARINT,
    movesMax: VARINT,
    /** The brokers that may hold replicas. */
    brokers: s.list(BROKER_TOTALS),
    /** If set, a move must relieve one of these brokers and narrow a large gap. */
    overloaded: s.optional(s.list(NODE_ID)),
    /** Ranges that moved too recently to move again. */
    cooling: s.list(KEY),
  }),
  /** Sent once the moves of a turn have committed or timed out. */
  'balance-result': s.variant(34, {
    seq: VARINT,
    examined: VARINT,
    failed: VARINT,
    moves: s.list(s.struct({ key: KEY, from: NODE_IDS, to: NODE_IDS })),
  }),

  /** Replaces the sender's previous report. */
  'broker-delays': s.variant(35, {
    /** Set while the sender is degraded. */
    evidence: s.optional(s.text),
    /** The sender wants the recipient's report. */
    isAsking: s.bool,
    report: DELAY_REPORT,
  }),

  /** Replaces the sender's previous report. */
  'broker-faults': s.variant(36, { report: FAULT_REPORT }),
  /** The recipient answers with the same id. */
  'link-probe': s.variant(37, { id: VARINT, isAnswer: s.bool }),
  /** From level 6. Without a checksum, it asks a serving broker for that of its users and grants. */
  'access-check': s.variant(45, { checksum: s.optional(s.u32) }),
  /** Accompanies `broker-load`, and replaces the sender's previous report. */
  'broker-work': s.variant(38, {
    /** How busy its event loop is, including the work that it has just accepted. */
    loadPermille: VARINT,
    /** Only ranges that the sender leads, and that the recipient holds or coordinates. */
    ranges: s.list(s.struct({ key: KEY, workPermille: VARINT })),
  }),
  /** A saturated broker asks the recipient to lead some of its ranges. */
  'work-offer': s.variant(39, {
    loadPermille: VARINT,
    /** The recipient's load on which the plan rests. */
    assumedPermille: VARINT,
    handovers: s.list(HANDOVER),
  }),
  /** The broker that has accepted an offer asks a coordinator for the roll or split. */
  'work-move': s.variant(40, { handover: HANDOVER, fromPermille: VARINT, toPermille: VARINT }),

  /** Accompanies `broker-load`, and replaces the sender's previous report. */
  'broker-storage': s.variant(41, {
    /** The size and the free space are without the reserve. */
    disk: s.struct({ usableBytes: VARINT, availableBytes: VARINT, storedBytes: VARINT }),
    /** Of the shards that the sender leads, like the next three fields. */
    progress: s.struct({ bytesLeft: VARINT, bytesPerSecond: VARINT, bytesWithoutRoom: VARINT }),
    /** Copies that the servers' own reports may not include yet. */
    incoming: s.list(s.struct({ server: NODE_ID, bytes: VARINT })),
    /** Whether segments are moving off crowded disks. */
    isRelieving: s.bool,
    /** The servers with a crowded disk from which no segment can move. */
    stuck: s.list(NODE_ID),
    /** Recent clean stops, of which gossip tells nothing to a broker that starts later. */
    stopped: s.list(s.struct({ node: NODE_ID, boot: VARINT, forMs: VARINT })),
  }),
  /** Asks an unsure replica of a stuck segment to read its copy, for a force-end. */
  'count-intact': s.variant(42, { key: KEY }),
  /** The number of entries before the copy's first fault. */
  'intact-count': s.variant(43, { key: KEY, boot: VARINT, entries: VARINT }),

  // From version 8, at feature level 6.

  /** Like `stage-order`, for a forced end. Every partition of the staged state skips `gap` offsets. */
  'stage-after-gap': s.variant(44, {
    key: KEY,
    token: STAGING_TOKEN,
    end: VARINT,
    gap: VARINT,
    replicas: NODE_IDS,
  }),
  /** The peers that the sender finds crashed, frozen or cut off. Replaces its previous report. */
  'brokers-down': s.variant(46, { signs: s.list(s.struct({ node: NODE_ID, boot: VARINT })) }),
  /** A request waits for this range to fail over. */
  'range-awaited': s.variant(47, { key: s.struct({ topicId: TOPIC_ID, range: VARINT }) }),
}

export type SegmentMessage = s.Union<'kind', typeof SEGMENT_MESSAGES>
export type LeaseRequest = Extract<SegmentMessage, { kind: 'lease-request' }>
export type LeaseAnswer = Extract<SegmentMessage, { kind: 'lease-answer' }>
export type StageOrder = Extract<SegmentMessage, { kind: 'stage-order' }> & {
  readonly gap?: number
}
export type BrokerLoad = Extract<SegmentMessage, { kind: 'broker-load' }>
export type BalanceTurn = Extract<SegmentMessage, { kind: 'balance-turn' }>
export type BalanceResult = Extract<SegmentMessage, { kind: 'balance-result' }>
export type BrokerDelays = Extract<SegmentMessage, { kind: 'broker-delays' }>
export type BrokerFaults = Extract<SegmentMessage, { kind: 'broker-faults' }>
export type BrokersDown = Extract<SegmentMessage, { kind: 'brokers-down' }>
export type LinkProbe = Extract<SegmentMessage, { kind: 'link-probe' }>
export type BrokerWork = Extract<SegmentMessage, { kind: 'broker-work' }>
export type BrokerStorage = Extract<SegmentMessage, { kind: 'broker-storage' }>
export type WorkOffer = Extract<SegmentMessage, { kind: 'work-offer' }>
export type WorkMove = Extract<SegmentMessage, { kind: 'work-move' }>
export type MoveRange = Extract<SegmentMessage, { kind: 'move-range' }>
