// Faults that make a working broker look down to its peers, or must not. Clients reach it throughout,
// so it goes on answering them while its ranges and shards are taken over.
//
//   declared   its peers, or some of them, hold it to be down while every link works
//   refused    its connections with its peers are reset, and new ones refused
//   flapping   the same, again and again
//   dozing     a port is closed, and the broker is also paused for less than a lease
//   blocked    its event loop is blocked for less than a lease, while it answers pings

import { type Prng, prng } from '../../base/prng.ts'
import { brokerHost, CLUSTER_PORT, DATA_PORT } from '../settings.ts'
import { oneOf } from './random.ts'
import type { Fault, Timed } from './steps.ts'

const EPISODES = ['declared', 'declared', 'refused', 'flapping', 'dozing', 'blocked'] as const
type Episode = (typeof EPISODES)[number]

type VerdictFault = Timed<
  Extract<Fault, { kind: 'declare-down' | 'closed-port' | 'pause' | 'block' }>
>

/** For two thirds of the seeds. They come from a stream of their own, so no other choice depends on them. */
export function wrongVerdicts(seed: number, brokers: number, untilMs: number): VerdictFault[] {
  const rng = prng(seed * 7919 + 123)
  if (brokers < 2 || rng.below(3) === 0) return []
  return Array.from({ length: 1 + rng.below(4) }, () => {
    const startMs = rng.below(untilMs)
    const steps = drawEpisode(rng, oneOf(rng, EPISODES), rng.below(brokers), brokers)
    return steps.map((step) => ({ ...step, atMs: startMs + step.atMs }))
  })
    .flat()
    .filter(({ atMs }) => atMs < untilMs)
}

function drawEpisode(rng: Prng, episode: Episode, broker: number, brokers: number): VerdictFault[] {
  const peers = Array.from({ length: brokers }, (_, i) => i).filter((i) => i !== broker)
  const closed = {
    kind: 'closed-port',
    host: brokerHost(broker),
    peers: peers.map(brokerHost),
    way: oneOf(rng, ['both', 'both', 'in']),
    ports: [CLUSTER_PORT, DATA_PORT],
    isSilent: false,
  } as const
  const closedMs = (): number => 50 + rng.below(oneOf(rng, [250, 1000, 2950]))
  const stall = { broker, forMs: 800 + rng.below(1200), timersFirst: rng.below(2) === 0 }
  switch (episode) {
    case 'declared': {
      const by = rng.below(3) > 0 ? peers : peers.filter(() => rng.below(3) > 0)
      return [{ kind: 'declare-down', broker, by, forMs: closedMs(), atMs: 0 }]
    }
    case 'refused':
      return [{ ...closed, forMs: closedMs(), atMs: 0 }]
    case 'flapping': {
      const forMs = closedMs()
      const everyMs = forMs + 50 + rng.below(1000)
      const length = Math.min(8, Math.ceil(6000 / everyMs))
      return Array.from({ length }, (_, i) => ({ ...closed, forMs, atMs: i * everyMs }))
    }
    case 'dozing': {
      const ports = oneOf(rng, [[CLUSTER_PORT], [DATA_PORT], closed.ports])
      const [closedAtMs, pausedAtMs] = [rng.below(300), rng.below(300)]
      const forMs = stall.forMs + closedMs()
      return [
        { ...closed, ports, isSilent: rng.below(3) === 0, forMs, atMs: closedAtMs },
        { kind: 'pause', ...stall, atMs: pausedAtMs },
      ]
    }
    case 'blocked':
      return [{ kind: 'block', ...stall, atMs: 0 }]
  }
}
