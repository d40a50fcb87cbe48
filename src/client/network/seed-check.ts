// Keeps a client from writing to the wrong cluster. A seedless broker that has lost its data
// directory starts a new cluster at its old address and acknowledges writes. So before the first
// write, every seed that the answering cluster does not list is asked which cluster it is in.

import { EastGuardError } from '../../base/errors.ts'
import type { BrokerView } from '../../model/topic/metadata.ts'
import type { Address } from '../../ports/streams.ts'
import { describeCluster } from '../../wire/native/cluster.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import type { ClientPorts } from '../ports.ts'
import { BrokerConnection, type ClusterIdentity, type ConnectionSettings } from './connection.ts'
import { addressName } from './route.ts'
import { SEED_PROBE_MS, SEED_RECHECK_MS } from './timings.ts'

interface Membership {
  readonly clusterId: string
  readonly brokers: readonly BrokerView[]
}

interface SeedAnswer extends Membership {
  readonly seed: string
  readonly nodeId: string
}

export class SeedCheck {
  private readonly seeds: readonly Address[]
  private readonly ports: ClientPorts
  private readonly settings: ConnectionSettings
  private readonly probes = new Set<BrokerConnection>()
  /** Kept after a failure: the client is bound to the cluster that answered first. */
  private running: Promise<void> | undefined
  private validUntilMs: number
  private warned = false

  constructor(seeds: readonly Address[], ports: ClientPorts, settings: ConnectionSettings) {
    this.seeds = seeds
    this.ports = ports
    this.settings = settings
    this.validUntilMs = seeds.length > 1 ? -Infinity : Infinity
  }

  get due(): boolean {
    return this.ports.clock.monotonic() >= this.validUntilMs
  }

  /** Rejects with CLUSTER_MISMATCH. Concurrent callers share one check. */
  run(answering: Membership): Promise<void> {
    if (!this.due) return Promise.resolve()
    this.running ??= this.check(answering).then(() => {
      this.running = undefined
    })
    return this.running
  }

  close(): void {
    for (const probe of this.probes) probe.close()
  }

  private async check(answering: Membership): Promise<void> {
    const { clusterId } = answering
    const { clock, log } = this.ports
    const members = new Set(answering.brokers.map(addressOf))
    const unlisted = this.seeds.filter((seed) => !members.has(addressName(seed)))
    const answers = await Promise.all(unlisted.map((seed) => this.probe(seed, clusterId)))
    const silent = unlisted.filter((_, i) => answers[i] === undefined).map(addressName)
    const others = answers
      .filter((answer) => answer !== undefined)
      .filter((answer) => answer.clusterId !== clusterId)
    const majority = 2 * (silent.length + others.length) < this.seeds.length
    for (const other of others) {
      const error = mismatch(answering, other)
      // A wiped broker among the seeds must not stop writes to the cluster that it has left.
      const original = (majority || listsAll(answering, other)) && !listsAll(other, answering)
      if (!original) throw error
      log.warn(`${error.message}; ignoring ${other.seed}`, { code: error.code })
    }
    this.validUntilMs = majority ? Infinity : clock.monotonic() + SEED_RECHECK_MS
    if (majority || silent.length === 0 || this.warned) return
    this.warned = true
    log.warn(
      `using cluster ${clusterId}, which does not list these unreachable seeds: ${silent.join(', ')}`,
    )
  }

  /** The addresses of the brokers that answer a handshake, by node id. */
  async identify(addresses: readonly Address[]): Promise<ReadonlyMap<string, string>> {
    const unique = new Map(addresses.map((address) => [addressName(address), address]))
    const answers = await Promise.all(Array.from(unique.values(), (address) => this.probe(address)))
    return new Map(answers.flatMap((answer) => (answer ? [[answer.nodeId, answer.seed]] : [])))
  }

  /** Updates `identity` with the handshake of a new connection. Never rejects. */
  async greet(address: Address, identity: ClusterIdentity): Promise<void> {
    const probe = new BrokerConnection(address, this.ports, this.settings, identity)
    this.probes.add(probe)
    await probe.request(describeTopics, { names: [], brief: true }, SEED_PROBE_MS).catch(() => {})
    probe.close()
    this.probes.delete(probe)
  }

  /** Undefined when no broker answers. Only a broker of another cluster is asked for members. */
  private async probe(seed: Address, expected?: string): Promise<SeedAnswer | undefined> {
    const probe = new BrokerConnection(seed, this.ports, this.settings, { clusterId: undefined })
    this.probes.add(probe)
    let brokers: readonly BrokerView[] = []
    try {
      await probe.request(describeTopics, { names: [], brief: true }, SEED_PROBE_MS)
      if (expected !== undefined && probe.hello?.clusterId !== expected) {
        brokers = (await probe.request(describeCluster, {}, SEED_PROBE_MS)).brokers
      }
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code === 'CLOSED') throw error
    } finally {
      probe.close()
      this.probes.delete(probe)
    }
    const { clusterId = '', nodeId = '' } = probe.hello ?? {}
    return clusterId === '' ? undefined : { seed: addressName(seed), nodeId, clusterId, brokers }
  }
}

function addressOf({ host, clientPort: port }: BrokerView): string {
  return addressName({ host, port })
}

/** Whether every broker of `part` has the address of a member of `whole`. */
function listsAll(whole: Membership, part: Membership): boolean {
  const members = new Set(whole.brokers.map(addressOf))
  return part.brokers.length > 0 && part.brokers.every((broker) => members.has(addressOf(broker)))
}

function mismatch({ clusterId, brokers }: Membership, other: SeedAnswer): EastGuardError {
  const examples = brokers.slice(0, 3).map(addressOf).join(', ')
  const message = `the seeds belong to different clusters: ${clusterId} (${examples}) answered first, but ${other.seed} is in ${other.clusterId}`
  return new EastGuardError('CLUSTER_MISMATCH', message, {
    hint: 'a broker that lost its data may have started a new cluster; make it rejoin or remove it from the seeds, then restart this client',
    detail: { clusterId, seed: other.seed, seedClusterId: other.clusterId, maybeStored: false },
  })
}
