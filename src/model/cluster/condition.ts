// What one broker knows of another's fitness. Placement, fail-over, repair and alerts all decide by
// it. Safety rests only on `boot` and on the role `removed`; the rest may be wrong.

import type { NodeId } from '../ids.ts'
import type { NodeRole } from '../topic/metadata.ts'

/**
 * - `slow`: it has found itself slower than the others.
 * - `excluded`: its disk hangs, or it has broken links.
 * - `down`: two servers agree that it has just crashed, is frozen or is cut off.
 * - `dead`: gossip has declared it dead, or it has left. It may still send over TCP.
 */
export type Health = 'healthy' | 'slow' | 'excluded' | 'down' | 'dead'

export interface BrokerFacts {
  readonly health: Health
  /** Undefined until it has registered. */
  readonly role: NodeRole | undefined
  readonly boot: number | undefined
  /** When it was first found down or dead. */
  readonly deadSinceMs: number | undefined
  /** It is shutting down gracefully, or did so and has not returned. */
  readonly isStopping: boolean
  readonly isFull: boolean
  /** It has restarted, and is still replaying its WAL. */
  readonly isRecovering: boolean
  /** Gossip suspects it. */
  readonly isSuspect: boolean
  /** It is unreachable from here, or late with an answer. */
  readonly isSilent: boolean
  /** The live brokers to which its link is broken. */
  readonly unreachable: ReadonlySet<NodeId>
}

const NONE: ReadonlySet<NodeId> = new Set()

export class BrokerCondition implements BrokerFacts {
  readonly health: Health
  readonly role: NodeRole | undefined
  readonly boot: number | undefined
  readonly deadSinceMs: number | undefined
  readonly isStopping: boolean
  readonly isFull: boolean
  readonly isRecovering: boolean
  readonly isSuspect: boolean
  readonly isSilent: boolean
  readonly unreachable: ReadonlySet<NodeId>

  constructor(facts: Pick<BrokerFacts, 'health' | 'role'> & Partial<BrokerFacts>) {
    this.health = facts.health
    this.role = facts.role
    this.boot = facts.boot
    this.deadSinceMs = facts.deadSinceMs
    this.isStopping = facts.isStopping ?? false
    this.isFull = facts.isFull ?? false
    this.isRecovering = facts.isRecovering ?? false
    this.isSuspect = facts.isSuspect ?? false
    this.isSilent = facts.isSilent ?? false
    this.unreachable = facts.unreachable ?? NONE
  }

  get isAlive(): boolean {
    return this.health !== 'down' && this.health !== 'dead'
  }

  /** It serves no range, so a request for one that it leads asks for a fail-over. */
  get isAbsent(): boolean {
    return !this.isAlive || this.isRecovering
  }

  /** It is alive, but its open segments move if they can. */
  get isDegraded(): boolean {
    return this.health === 'slow' || this.health === 'excluded'
  }

  /** All its replicas must move. */
  get isLeaving(): boolean {
    return this.role === 'draining' || this.role === 'removed'
  }

  /** Its open segments must move. */
  get isHandingOver(): boolean {
    return this.isLeaving || this.isStopping
  }

  /** Whether it may get a replica of a segment, or keep one that it `holds`. */
  mayHold(state: 'open' | 'sealed', holds: boolean): boolean {
    if (!this.isAlive || this.role !== 'member' || this.isStopping) return false
    if (state === 'open' && this.isDegraded) return false
    // A sealed segment does not grow, so an existing replica may stay on a full disk.
    if (holds) return state === 'sealed' || !this.isFull
    return !(this.isSuspect || this.isFull || this.health === 'excluded')
  }

  /** Whether it can take an open segment for which there are too few others. */
  get isSubstitute(): boolean {
    if (!this.isAlive || this.isStopping || this.isFull) return false
    return this.role === 'draining' || (this.role === 'member' && this.isDegraded)
  }
}

export interface Brokers {
  conditionOf(node: NodeId): BrokerCondition
  /** The brokers that gossip has mentioned, this one included. */
  nodes(): readonly NodeId[]
  serverOf(node: NodeId): NodeId
  coresOf(node: NodeId): readonly NodeId[]
  /** The number of servers that are members, including dead, stopped and full ones. */
  members(): number
  /** Since when no broker's condition has changed. */
  stableSince(): number
}

type Conditions = Pick<Brokers, 'conditionOf' | 'nodes'>

export function liveBrokers(
  brokers: Conditions,
  matches: (condition: BrokerCondition) => boolean,
): readonly NodeId[] {
  return brokers.nodes().filter((node) => {
    const condition = brokers.conditionOf(node)
    return condition.isAlive && matches(condition)
  })
}

/** The degraded ones come before the draining ones. */
export function substitutes(brokers: Conditions): readonly NodeId[] {
  const isLeaving = (node: NodeId): number => Number(brokers.conditionOf(node).isLeaving)
  return liveBrokers(brokers, ({ isSubstitute }) => isSubstitute).toSorted(
    (a, b) => isLeaving(a) - isLeaving(b),
  )
}
