// Makes clients leave a broker that is cut off from its peers, or from the metadata shard of a topic.
//
// No error code does that. After an error, a client asks a broker that it is connected to for
// metadata, and this one can only repeat what it knew before the cut. After a closed connection,
// every client tries another broker. The other brokers may be down, however, so a connection that
// reads stored records stays open.
//
// The requests to a coordinator get NOT_COORDINATOR instead, because kafkajs keeps its coordinator
// when a connection closes.

import { LruMap } from '../../base/collections/lru-map.ts'
import { type BrokerApi, ORDERED_LEASE_WAIT_MS } from '../../broker/api.ts'
import type { Clock } from '../../ports/clock.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import { FETCH } from '../../wire/kafka/messages/fetch.ts'
import { FIND_COORDINATOR } from '../../wire/kafka/messages/find-coordinator.ts'
import { INIT_PRODUCER_ID } from '../../wire/kafka/messages/init-producer-id.ts'
import { METADATA } from '../../wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../wire/kafka/messages/produce.ts'
import { CUT_OFF_HANDSHAKE_DELAY_MS, CUT_OFF_READER_MS } from './timings.ts'

export const CUT_OFF = 'this broker cannot reach a metadata quorum, so the client must try another'

const DISMISSED_HOSTS_MAX = 10_000

/** The requests that a client repeats while it gets nowhere. */
const REPEATED: ReadonlySet<number> = new Set([
  METADATA.key,
  FIND_COORDINATOR.key,
  INIT_PRODUCER_ID.key,
  FETCH.key,
])

/** When each client host last had a connection closed. Shared by the connections of a listener. */
export type Dismissals = LruMap<string, number>

export function newDismissals(): Dismissals {
  return new LruMap(DISMISSED_HOSTS_MAX)
}

interface Dependencies {
  readonly broker: Pick<BrokerApi, 'cluster'>
  readonly ports: { readonly clock: Clock }
  readonly dismissals: Dismissals
}

/** Decides when one connection is closed. `key` is the API key of a request. */
export class CutOffRule {
  private readonly deps: Dependencies
  private readonly host: string
  private readonly handshakeAtMs: number
  /** When it last read or wrote records, or else when its first lookup was answered. */
  private progressMs = Number.POSITIVE_INFINITY
  /** Whether its latest fetch had records. A slow reader may pause for any time. */
  private isReading = false
  private response: 'records' | 'stale' | undefined

  constructor(deps: Dependencies, host: string) {
    this.deps = deps
    this.host = host
    this.handshakeAtMs =
      (deps.dismissals.get(host) ?? Number.NEGATIVE_INFINITY) + CUT_OFF_HANDSHAKE_DELAY_MS
  }

  /** Whether the request must not start yet. */
  delays(key: number): boolean {
    return key === API_VERSIONS.key && this.now() < this.handshakeAtMs
  }

  /** Whether to close the connection instead of starting a request, while no other is in flight. */
  refuses(key: number): boolean {
    if (!this.deps.broker.cluster.isCutOff()) return false
    // kafkajs would reconnect after a response, and ask this broker again.
    return key === PRODUCE.key || (key === FIND_COORDINATOR.key && this.isStuck)
  }

  /**
   * Whether to close the connection although a Produce request is in flight. Its batches may be
   * stored yet, so one without a sequence waits as it would for a lease, or its retry could repeat it.
   */
  abandonsProduce(startedMs: number, hasSequences: boolean): boolean {
    const hasWaited = hasSequences || this.now() - startedMs >= ORDERED_LEASE_WAIT_MS
    return hasWaited && this.deps.broker.cluster.isCutOff()
  }

  /** The current request has read or written records. */
  onRecords(): void {
    this.response = 'records'
  }

  /** The current request is about a topic from whose metadata shard this broker is cut off. */
  onStaleMetadata(): void {
    this.response = 'stale'
  }

  /** Whether to close the connection after this response. */
  closesAfter(key: number): boolean {
    const { response } = this
    this.response = undefined
    if (response === 'records') this.progressMs = this.now()
    if (key === FETCH.key) this.isReading = response === 'records'
    if (!REPEATED.has(key) || (key === METADATA.key && this.isReading)) return false
    this.progressMs = Math.min(this.progressMs, this.now())
    return this.isStuck && (response === 'stale' || this.deps.broker.cluster.isCutOff())
  }

  /** Call when closing the connection. Returns the reason. */
  dismiss(): string {
    // A shard may lack a quorum everywhere, and the host's other clients must not pay for that.
    if (this.deps.broker.cluster.isCutOff()) this.deps.dismissals.set(this.host, this.now())
    return CUT_OFF
  }

  private get isStuck(): boolean {
    return this.now() - this.progressMs >= CUT_OFF_READER_MS
  }

  private now(): number {
    return this.deps.ports.clock.monotonic()
  }
}
