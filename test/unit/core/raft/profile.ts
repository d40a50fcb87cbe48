// Derives Raft simulation parameters from a seed: network and disk latency, clock drift, member
// settings and fault types. Each seed enables only some faults, which makes bugs that need a
// specific combination easier to hit.

import type { Prng } from '../../../../src/base/prng.ts'

type FaultKind =
  | 'kill'
  | 'kill-leader'
  | 'isolate-leader'
  | 'halve'
  | 'cut-link'
  | 'one-way'
  | 'pause'
  | 'power-loss'
  | 'wipe'
  | 'members'
  | 'hand-over'
  | 'hand-over-unheard'
  | 'stick-disk'
  | 'lose-promises'
  | 'ambush'
  | 'rivals'
  | 'declare-down'
  | 'heal'

const KINDS: readonly FaultKind[] = [
  'kill',
  'kill-leader',
  'isolate-leader',
  'halve',
  'cut-link',
  'one-way',
  'pause',
  'power-loss',
  'wipe',
  'members',
  'hand-over',
  'hand-over-unheard',
  'stick-disk',
  'lose-promises',
  'ambush',
  'rivals',
  'declare-down',
]

/** The fault that remains in the stable phase. The group must work under each. */
type Peace =
  | 'whole'
  /** Some machines never come back, but a quorum has. */
  | 'dead-minority'
  /** The link between two machines stays cut, in one or both directions. */
  | 'cut-pair'
  /** One machine can send but not receive. */
  | 'deaf-one'

export interface Profile {
  readonly voters: number
  readonly learners: number
  readonly electionTimeoutMs: number
  readonly heartbeatMs: number
  readonly tickMs: number
  readonly netMs: number
  readonly lossShare: number
  readonly doubleShare: number
  /** Share of messages with a very long delay. */
  readonly lateShare: number
  readonly lateMs: number
  readonly syncMs: number
  /** Share of syncs that take longer than an election. */
  readonly slowSyncShare: number
  /** How far from 1 the fastest and the slowest clock run. */
  readonly clockSpread: number
  readonly clocksAtEnds: boolean
  readonly appendBytesMax: number
  readonly appendsInFlightMax: number
  readonly entriesKept: number
  readonly snapshotPartBytes: number
  readonly uncommittedBytesMax: number
  /** Share of applies followed by log compaction. */
  readonly compactShare: number
  readonly clientMs: number
  readonly troubleMs: number
  readonly faults: readonly FaultKind[]
  /** Share of elections followed at once by a membership change, leader isolation or kill. */
  readonly seizeShare: number
  /** Share of votes and acknowledgements followed at once by a crash. */
  readonly promiseCrashShare: number
  readonly peace: Peace
  /**
   * No proposals in the first half of the stable phase, so a disruptive member can be up to date.
   */
  readonly idlePeace: boolean
}

export const MACHINES = 5
/** In election time-outs. */
export const TROUBLE_LASTS = 40
export const PEACE_SETTLES = 16
export const PEACE_LASTS = 16

export function profileOf(chance: Prng): Profile {
  const pick = <T>(...of: readonly T[]): T => of[chance.below(of.length)] as T
  const electionTimeoutMs = pick(100, 200, 300)
  const voters = pick(1, 2, 3, 3, 3, 4, 5)
  const appendBytesMax = pick(1, 1, 200, 2000)
  return {
    voters,
    learners: chance.below(MACHINES - voters + 1),
    electionTimeoutMs,
    heartbeatMs: electionTimeoutMs / pick(4, 8),
    tickMs: electionTimeoutMs / pick(10, 40),
    netMs: electionTimeoutMs / pick(300, 100, 30, 5),
    lossShare: pick(0, 0, 0.05, 0.2),
    doubleShare: pick(0, 0.05),
    lateShare: pick(0, 0, 0.02, 0.1),
    lateMs: electionTimeoutMs * pick(0.5, 4),
    syncMs: electionTimeoutMs * pick(0, 0.02, 0.1, 0.4),
    slowSyncShare: pick(0, 0, 0.02),
    clockSpread: 0.025,
    clocksAtEnds: chance.below(2) === 0,
    appendBytesMax,
    // One entry at a time, and that only after an answer, would never be done.
    appendsInFlightMax: appendBytesMax === 1 ? 16 : pick(1, 4, 16),
    entriesKept: pick(0, 2, 20),
    snapshotPartBytes: pick(24, 60, 1000),
    uncommittedBytesMax: pick(300, 10_000),
    compactShare: pick(0, 0.05, 0.3),
    clientMs: electionTimeoutMs / pick(4, 8, 16),
    troubleMs: electionTimeoutMs * pick(0.4, 1, 2),
    faults: someOf(chance),
    seizeShare: pick(0, 0.3, 0.8),
    promiseCrashShare: pick(0, 0.005, 0.03),
    peace: pick('whole', 'dead-minority', 'cut-pair', 'deaf-one'),
    idlePeace: chance.below(2) === 0,
  }
}

/** Few kinds, some more often than others, and now and then all links are made whole. */
function someOf(chance: Prng): FaultKind[] {
  const chosen: FaultKind[] = ['heal']
  const count = 2 + chance.below(6)
  while (chosen.length <= count) chosen.push(KINDS[chance.below(KINDS.length)] as FaultKind)
  return chosen
}
