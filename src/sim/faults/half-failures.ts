// Faults that leave a broker neither working nor dead. Clients reach every broker throughout.

import type { Prng } from '../../base/prng.ts'
import type { Context } from '../context.ts'
import type { Operation } from '../ports/disk-faults.ts'
import type { LinkConditions } from '../ports/links.ts'
import { brokerHost, CLUSTER_PORT, DATA_PORT } from '../settings.ts'
import { oneOf } from './random.ts'

/** The links from each of `from` to each of `to`. */
interface Path {
  readonly from: readonly number[]
  readonly to: readonly number[]
}

export type HalfFailure =
  /** `wal` and `journal` are the syncs of a log that has a device of its own. */
  | {
      readonly kind: 'hung-disk'
      readonly broker: number
      readonly operations: 'syncs' | 'wal' | 'journal' | 'all'
    }
  | (Path & {
      readonly kind: 'closed-port'
      readonly ports: readonly number[]
      /** Whether the firewall drops the packets instead of refusing them. */
      readonly isSilent: boolean
    })
  | (Path & { readonly kind: 'large-packets' | 'no-datagrams'; readonly isOneWay: boolean })
  /** In a `partial-cut`, other brokers reach both sides. In a `cut-off`, there are no others. */
  | (Path & { readonly kind: 'partial-cut' | 'cut-off'; readonly isOneWay: boolean })

export const HALF_FAILURES: readonly HalfFailure['kind'][] = [
  'hung-disk',
  'closed-port',
  'large-packets',
  'partial-cut',
  'cut-off',
  'no-datagrams',
]

const PACKET_BYTES_MAX = 1400
const WORKING: Partial<LinkConditions> = {
  cut: false,
  packetBytesMax: Number.POSITIVE_INFINITY,
  dropsDatagrams: false,
  refusedPorts: [],
  droppedPorts: [],
}

export interface Injected {
  /** Resolves once the fault has an effect. A hung disk has none until it is used. */
  readonly began: Promise<void>
  readonly end: () => void
}

export function injectHalfFailure(
  context: Pick<Context, 'world' | 'cluster'>,
  fault: HalfFailure,
): Injected {
  if (fault.kind === 'hung-disk') return hangDisk(context, fault)
  const change = (conditions: Partial<LinkConditions>): void => {
    const { network } = context.world
    for (const from of fault.from.map(brokerHost)) {
      for (const to of fault.to.map(brokerHost).filter((host) => host !== from)) {
        network.change(from, to, conditions)
        if (fault.kind !== 'closed-port' && !fault.isOneWay) network.change(to, from, conditions)
      }
    }
  }
  change(conditionsOf(fault))
  return { began: Promise.resolve(), end: () => change(WORKING) }
}

function conditionsOf(fault: Extract<HalfFailure, Path>): Partial<LinkConditions> {
  switch (fault.kind) {
    case 'closed-port':
      return fault.isSilent ? { droppedPorts: fault.ports } : { refusedPorts: fault.ports }
    case 'large-packets':
      return { packetBytesMax: PACKET_BYTES_MAX }
    case 'no-datagrams':
      return { dropsDatagrams: true }
    case 'partial-cut':
    case 'cut-off':
      return { cut: true }
  }
}

function hangDisk(
  { cluster }: Pick<Context, 'cluster'>,
  { broker, operations }: Exclude<HalfFailure, Path>,
): Injected {
  const { disk } = cluster.machine(broker)
  const [began, begin] = signal()
  const [ended, resume] = signal()
  const hangs = ({ kind, path }: Operation): boolean => {
    // The logs are opened with O_DSYNC, so their writes are syncs.
    const log = kind === 'write' ? /^(wal|journal)\/\d/.exec(path)?.[1] : undefined
    if (operations === 'syncs') return log !== undefined || kind === 'sync' || kind === 'syncDir'
    return operations === 'all' || operations === log
  }
  disk.before = (operation) => {
    if (!hangs(operation)) return undefined
    begin()
    return ended
  }
  const end = (): void => {
    disk.before = undefined
    resume()
  }
  return { began, end }
}

function signal(): readonly [raised: Promise<void>, raise: () => void] {
  let raise = (): void => {}
  const raised = new Promise<void>((resolve) => {
    raise = resolve
  })
  return [raised, raise]
}

/** `zones` has a letter per broker. */
export function drawHalfFailure(rng: Prng, zones: string, kind: HalfFailure['kind']): HalfFailure {
  const all = shuffledBrokers(rng, zones)
  const [broker = 0, ...others] = all
  const path = oneOf(rng, [
    { from: others, to: [broker] },
    { from: [broker], to: others },
  ])
  const isOneWay = rng.below(3) === 0
  switch (kind) {
    case 'hung-disk':
      return { kind, broker, operations: oneOf(rng, ['syncs', 'wal', 'journal', 'all'] as const) }
    case 'closed-port': {
      const ports = oneOf(rng, [[CLUSTER_PORT], [DATA_PORT], [CLUSTER_PORT, DATA_PORT]])
      return { kind, ...path, ports, isSilent: rng.below(2) === 0 }
    }
    case 'large-packets':
    case 'cut-off':
      return { kind, ...path, isOneWay }
    case 'no-datagrams':
      return { kind, ...oneOf(rng, [path, { from: all, to: all }]), isOneWay }
    case 'partial-cut': {
      const other = others.find((each) => zones[each] !== zones[broker]) ?? 0
      const zoneOf = (one: number): number[] => all.filter((each) => zones[each] === zones[one])
      const ends = [
        { from: zoneOf(broker), to: zoneOf(other) },
        { from: [broker], to: [other] },
      ]
      return { kind, ...oneOf(rng, ends), isOneWay }
    }
  }
}

export function shuffledBrokers(rng: Prng, zones: string): readonly number[] {
  const order: number[] = []
  for (let i = 0; i < zones.length; i++) order.splice(rng.below(i + 1), 0, i)
  return order
}
