// What the cluster can lose without stopping a topic or losing a record.

import type { Unit } from './servers.ts'

/** Sent by index: only append. */
export const RISK_KINDS = ['unknown', 'metadata', 'records', 'single-replica', 'writes'] as const

/** What a loss of brokers would stop, or destroy if they never returned. */
export interface Risk {
  readonly kind: (typeof RISK_KINDS)[number]
  readonly message: string
}

export interface Tolerance {
  /** How many more servers can be lost, whichever they are. A server with one core is a broker. */
  readonly brokers: number
  /** The number of distinct `rack_label` values. */
  readonly zones: number
  /** Whether all brokers of any one zone can be lost instead. */
  readonly survivesZone: boolean
}

export interface Margin extends Tolerance {
  /** Whether something tolerates less than its replication and the cluster's size imply. */
  readonly isReduced: boolean
  /** What limits the margin. */
  readonly reason: string
  /** The planned voters per metadata shard. */
  readonly voters: number
  /** Shards whose voters or leader are not yet as planned. */
  readonly movingShards: number
  /** Shards in which a draining broker keeps its vote, because no member can take it. */
  readonly keptVotes: number
  /** The margin once the draining and removed brokers have stopped, and all moves are done. */
  readonly afterDrains: Tolerance & {
    /** False if the live members alone would have no majority, or be too few for a topic's writes. */
    readonly works: boolean
  }
  /** Of stopping the brokers that the request named. Empty if that is safe. */
  readonly risks: readonly Risk[]
}

/** Such as "any 2 brokers, or any one zone". */
export function showMargin(
  { brokers, zones, survivesZone }: Tolerance,
  unit: Unit = 'broker',
): string {
  if (brokers === 0) return `no ${unit}`
  const any = brokers === 1 ? `any one ${unit}` : `any ${brokers} ${unit}s`
  if (zones < 2) return any
  return `${any}, ${survivesZone ? 'or any one zone' : 'but not a whole zone'}`
}

export function showRisks(risks: readonly Risk[]): string {
  return risks.map(({ message }) => message).join('; ')
}

export function showAfterDrains({ afterDrains, keptVotes }: Margin, unit: Unit): string {
  const outcome = afterDrains.works
    ? `can lose ${showMargin(afterDrains, unit)} once all moves are done`
    : `has too few live ${unit}s for its metadata or for min_insync_replicas; add or start a ${unit} before you stop one`
  const line = `without its draining and removed brokers, the cluster ${outcome}`
  if (keptVotes === 0) return line
  return `${line}. No member can take their votes in ${keptVotes} ${keptVotes === 1 ? 'shard' : 'shards'}`
}
