// Replica selection for consumers, by locality:
//
//   same host  >  same rack  >  any other  >  dead brokers
//
// Ties are broken round-robin by partition, from a random start per consumer. This spreads
// consumers over brokers without coordination, even for a single partition.

import type { Random } from '../../ports/random.ts'
import type { Locality } from '../network/cluster.ts'
import { addressName, type Replica } from '../network/route.ts'

/** Picks a consumer's random start for the round-robin. */
export function randomRotation(random: Random): number {
  return Math.floor(random.float() * 2 ** 20)
}

/** Sorts best first. Ignores the input order, so a roll onto the same brokers moves no consumer. */
export function sortByLocality(
  replicas: readonly Replica[],
  near: Locality,
  rotation: number,
): readonly Replica[] {
  const steady = [...replicas].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
  const ranks = new Map<number, Replica[]>()
  for (const replica of steady) {
    const rank = distance(replica, near)
    const equals = ranks.get(rank)
    if (equals === undefined) ranks.set(rank, [replica])
    else equals.push(replica)
  }
  return [...ranks]
    .sort(([a], [b]) => a - b)
    .flatMap(([, equals]) => {
      const first = rotation % equals.length
      return [...equals.slice(first), ...equals.slice(0, first)]
    })
}

function distance({ hostLabel, rackLabel, isDown, isSuspect }: Replica, near: Locality): number {
  if (isDown || isSuspect === true) return 3
  if (near.hostLabel !== '' && hostLabel === near.hostLabel) return 0
  return near.rackLabel !== '' && rackLabel === near.rackLabel ? 1 : 2
}

/** Brokers that recently failed to serve a partition, by address, with an expiry time. */
export class FailedBrokers {
  private readonly untilMs = new Map<string, number>()

  add(name: string, untilMs: number): void {
    this.untilMs.set(name, untilMs)
  }

  has(replica: Replica, nowMs: number): boolean {
    return (this.untilMs.get(addressName(replica.address)) ?? 0) > nowMs
  }

  clear(): void {
    this.untilMs.clear()
  }
}
