// Random fault generation. Distributions are skewed to cover very short faults, faults that outlast
// every timeout, and overlapping faults.

import type { Prng } from '../../base/prng.ts'
import { brokerHost } from '../settings.ts'
import { type Fault, type Hosts, SHARDS } from './steps.ts'

/** wrong-verdicts.ts draws the others, and a `copy` is part of a `restore`. */
export type FaultKind = Exclude<Fault['kind'], 'copy' | 'closed-port' | 'block' | 'declare-down'>

/** `afterMs` is the delay from the fault's first step. */
export type DrawnStep = Fault & { readonly afterMs?: number }

const DAY_MS = 24 * 3600 * 1000
const PREFIXES = ['wal', 'journal', 'topics', ''] as const

/** `loser` is the only broker allowed to lose its disk, if any. */
export function randomFault(
  rng: Prng,
  kind: FaultKind,
  hosts: Hosts,
  loser: number | undefined,
): readonly DrawnStep[] {
  const place = places(rng, hosts)
  const broker = rng.below(hosts.brokers)
  const forMs = duration(rng)
  const downMs = 1 + rng.below(rng.below(4) === 0 ? 10_000 : 500)
  switch (kind) {
    case 'partition':
      return [{ kind, side: place.side(), way: place.way(), forMs }]
    case 'cut': {
      const [from, to] = place.pair()
      return [{ kind, from, to, way: rng.below(2) === 0 ? 'both' : 'one', forMs }]
    }
    case 'slow-link': {
      const [from, to] = place.pair()
      const latencyMs = 1 + rng.below(rng.below(2) === 0 ? 50 : 1000)
      return [{ kind, from, to, latencyMs, bytesPerMs: 1 + rng.below(200), forMs }]
    }
    case 'lossy-link': {
      const [from, to] = place.pair()
      const share = (): number => (rng.below(2) === 0 ? 0 : rng.float() / 2)
      const shares = { lost: share(), doubled: share(), late: 0.01 + rng.float() / 2 }
      return [{ kind, from, to, ...shares, lateMs: 1 + rng.below(300), forMs }]
    }
    case 'reset':
      return [{ kind, host: place.any() }]
    case 'reset-after': {
      const bytes = 1 + rng.below(rng.below(2) === 0 ? 40 : 2000)
      return [{ kind, to: place.any(), peer: rng.float(), bytes }]
    }
    case 'half-open':
      return [{ kind, gone: place.any(), peer: rng.float() }]
    case 'pause':
      return [{ kind, broker, forMs, timersFirst: rng.below(2) === 0 }]
    case 'power-cut': {
      const all = Array.from({ length: hosts.brokers }, (_, i) => i)
      const hit = rng.below(3) === 0 ? all : all.filter((i) => i === broker || rng.below(3) === 0)
      return [
        {
          kind,
          brokers: hit,
          keep: rng.below(3) === 0 ? 'none' : 'some',
          downMs: hit.map(() => 1 + rng.below(downMs)),
        },
      ]
    }
    case 'crash-at-operation':
      return [
        {
          kind,
          broker,
          operations: 1 + rng.below(rng.below(2) === 0 ? 20 : 200),
          keep: oneOf(rng, ['all', 'some', 'none']),
          downMs,
        },
      ]
    case 'kill':
    case 'stop':
      return [{ kind, broker, downMs }]
    case 'wall':
      return [{ kind, broker, byMs: (rng.below(60) - 30) * DAY_MS }]
    case 'slow-disk':
      return [{ kind, broker, latencyMs: 5 + rng.below(200), forMs }]
    case 'fail-disk':
      return [
        {
          kind,
          broker,
          operation: rng.below(2) === 0 ? 'sync' : 'write',
          prefix: oneOf(rng, PREFIXES),
        },
      ]
    case 'wipe':
      return loser === undefined ? [] : [{ kind, broker: loser, downMs }]
    case 'restore':
      return [
        { kind: 'copy', broker },
        { kind, broker, downMs, afterMs: 1 + rng.below(15_000) },
      ]
    case 'move':
    case 'hand-over':
      return [{ kind, shard: rng.below(SHARDS), broker }]
  }
}

function duration(rng: Prng): number {
  const longest = oneOf(rng, [300, 2000, 10_000, 30_000])
  return 1 + rng.below(longest)
}

interface Places {
  any(): string
  pair(): readonly [string, string]
  side(): readonly string[]
  way(): 'both' | 'out' | 'in'
}

/** Picks fault locations, favouring broker-to-broker links. Never pairs two clients. */
function places(rng: Prng, { brokers, clients }: Hosts): Places {
  const broker = (): string => brokerHost(rng.below(brokers))
  const client = (): string => oneOf(rng, clients)
  const pair = (): readonly [string, string] => {
    const one = broker()
    const other = brokers > 1 && rng.below(3) > 0 ? broker() : client()
    if (one === other) return pair()
    return rng.below(2) === 0 ? [one, other] : [other, one]
  }
  return {
    any: () => (rng.below(3) > 0 ? broker() : client()),
    pair,
    side: () => {
      const all = Array.from({ length: brokers }, (_, i) => brokerHost(i))
      // Isolate one broker or a random subset. Clients can be on either side.
      const first = broker()
      const few = rng.below(2) === 0
      const inside = all.filter((host) => host === first || (!few && rng.below(2) === 0))
      const share = rng.below(3)
      return [...inside, ...clients.filter(() => share > 0 && rng.below(3) < share)]
    },
    way: () => oneOf(rng, ['both', 'both', 'out', 'in']),
  }
}

export function oneOf<const T>(rng: Prng, choices: readonly T[]): T {
  return choices[rng.below(choices.length)] as T
}
