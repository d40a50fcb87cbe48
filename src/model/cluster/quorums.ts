// The size of a shard's Raft group for brokers in given zones.

export const SMALL_CLUSTER_VOTERS = 3
export const LARGE_CLUSTER_VOTERS = 5
/** With fewer zones, one of them has at least half of the votes. */
export const ZONES_MIN = 3

/** How many of a shard's voters can fail. */
export function minority(voters: number): number {
  return Math.max(0, Math.floor((voters - 1) / 2))
}

/** How many voters fit. Brokers without a zone fail independently. */
export function seats(zones: readonly string[], perZone: number): number {
  const taken = new Map<string, number>()
  for (const zone of zones) taken.set(zone, (taken.get(zone) ?? 0) + 1)
  let total = 0
  for (const [zone, count] of taken) total += zone === '' ? count : Math.min(count, perZone)
  return total
}

/** How many voters may share a zone. */
export function zoneLimit(zones: readonly string[], voters: number): number {
  const named = new Set(zones.filter((zone) => zone !== ''))
  return named.size < ZONES_MIN ? voters : Math.max(1, minority(voters))
}

/** `zones` has the zone of each broker, and `available` of those that may get a vote. */
export function defaultVoters(
  zones: readonly string[],
  available: readonly string[] = zones,
): number {
  const fits = seats(available, zoneLimit(zones, LARGE_CLUSTER_VOTERS)) >= LARGE_CLUSTER_VOTERS
  return fits ? LARGE_CLUSTER_VOTERS : SMALL_CLUSTER_VOTERS
}
