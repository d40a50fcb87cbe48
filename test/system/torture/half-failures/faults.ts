// Faults that leave a broker neither alive nor dead. Clients reach every broker throughout. A fault
// of one broker hits the first, which is also the clients' first seed.

import type { LocalBroker } from '../../../support/local-cluster.ts'
import type { Host } from '../netns/hosts.ts'

export interface Member {
  readonly broker: LocalBroker
  readonly host: Host
}

export interface Fault {
  /** The zone of each broker. */
  readonly zones: readonly string[]
  readonly topics: number
  /** How long the one pause of a topic may last. */
  readonly pauseMsMax: number
  /** The brokers, by index, without which some topic would stop. `can-stop` must refuse each. */
  readonly needed: readonly number[]
  /** One line of `eg-cli health` must name a broker of each of these lists. */
  readonly named: readonly (readonly number[])[]
  /** Whether the first broker loses all its peers. Kafka clients then run too. */
  readonly isolates?: true
  begin(first: Member, others: readonly Member[]): Promise<unknown>
}

const THREE_BROKERS = { zones: ['a', 'b', 'c'], topics: 12, named: [[0]] }
/** A lease, an election, a fence and a roll, and a client that asks the failed broker first. */
const FAIL_OVER_MS = 10_000

/** Applies an nftables rule to the packets between the two sides, in both directions. */
async function between(
  one: readonly Member[],
  other: readonly Member[],
  rule: string,
): Promise<void> {
  const from = (side: readonly Member[]): string =>
    `ip saddr { ${side.map(({ host }) => host.host).join(', ')} } ${rule}`
  await Promise.all([
    ...one.map(({ host }) => host.filter([from(other)])),
    ...other.map(({ host }) => host.filter([from(one)])),
  ])
}

function cutZones(first: Member, others: readonly Member[]): Promise<void> {
  const zone = (name: string): Member[] =>
    [first, ...others].filter(({ broker }) => broker.zone === name)
  return between(zone('a'), zone('c'), 'drop')
}

export type FaultName =
  | 'hung-syncs'
  | 'closed-port'
  | 'large-packets'
  | 'partial-cut'
  | 'partial-cut-of-five'
  | 'cut-off'

export const FAULTS: Readonly<Record<FaultName, Fault>> = {
  'hung-syncs': {
    ...THREE_BROKERS,
    topics: 24,
    pauseMsMax: 5000,
    needed: [1, 2],
    begin: ({ broker }) => broker.fault({ kind: 'hung-syncs', hung: true }),
  },
  'closed-port': {
    ...THREE_BROKERS,
    pauseMsMax: FAIL_OVER_MS,
    needed: [1, 2],
    begin: ({ broker, host }) =>
      host.filter([`tcp dport ${broker.clusterPort} reject with tcp reset`]),
  },
  'large-packets': {
    ...THREE_BROKERS,
    // The bound of docs/reference/failures.md#network-partitions. Connections hang only once they carry a large packet.
    pauseMsMax: 15_000,
    needed: [1, 2],
    begin: (first, others) => between([first], others, 'meta length > 1400 drop'),
  },
  'partial-cut': {
    zones: ['a', 'b', 'c'],
    topics: 12,
    pauseMsMax: FAIL_OVER_MS,
    needed: [1],
    named: [[0], [2]],
    begin: cutZones,
  },
  'partial-cut-of-five': {
    zones: ['a', 'b', 'c', 'a', 'c'],
    topics: 12,
    pauseMsMax: FAIL_OVER_MS,
    needed: [1],
    named: [
      [0, 3],
      [2, 4],
    ],
    begin: cutZones,
  },
  'cut-off': {
    ...THREE_BROKERS,
    pauseMsMax: FAIL_OVER_MS,
    needed: [1, 2],
    isolates: true,
    begin: (first, others) => between([first], others, 'drop'),
  },
}

/** Ends every fault on the brokers that still run. */
export async function endFaults(members: readonly Member[]): Promise<void> {
  for (const { broker, host } of members) {
    await host.filter([])
    if (broker.running) await broker.fault({ kind: 'hung-syncs', hung: false })
  }
}
