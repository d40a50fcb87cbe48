// Reports missing or mismatched cluster keys. Both brokers log the same text, so it must make sense
// on either side.

import type { Log } from '../../../ports/log.ts'
import type { Counter, Metrics } from '../../../ports/metrics.ts'
import type { Address } from '../../../ports/streams.ts'
import type { HelloRefusal } from '../../../wire/peer/hello.ts'

const SAME = 'all brokers of a cluster need the same cluster_key, or cluster_key_file'

export const KEY_NEEDED: HelloRefusal = {
  reason: 'key-needed',
  text: `the connecting broker has no cluster key, but its peer requires one: ${SAME}`,
}
export const NO_KEY: HelloRefusal = {
  reason: 'no-key',
  text: `the connecting broker has a cluster key, but its peer has none: ${SAME}`,
}
export const OTHER_KEY: HelloRefusal = {
  reason: 'other-key',
  text: `two brokers have different cluster keys: ${SAME}`,
}

/** Limit on remembered (host, reason) pairs. */
const LOGGED_MAX = 256

/** Counts every refusal, but logs only once per host and reason. */
export class KeyRefusals {
  private readonly log: Log
  private readonly counter: Counter
  private readonly logged = new Set<string>()

  constructor(ports: { readonly log: Log; readonly metrics: Metrics }) {
    this.log = ports.log
    this.counter = ports.metrics.counter(
      'eastguard_cluster_key_refusals_total',
      'Connections refused because cluster key authentication failed',
    )
  }

  /** Reports failed authentication: the peer lacks the key or gave up, or the data was altered. */
  reportAuthFailure(from: Address, reason: string): void {
    this.count(
      from,
      'not-proved',
      `the handshake that proves the cluster key did not finish: ${reason}`,
    )
  }

  report(from: Address, { reason, text }: HelloRefusal): void {
    this.count(from, reason, text)
  }

  private count(from: Address, reason: string, text: string): void {
    this.counter.add(1)
    const subject = `${from.host} ${reason}`
    if (this.logged.has(subject)) return
    if (this.logged.size >= LOGGED_MAX) this.logged.clear()
    this.logged.add(subject)
    this.log.warn('refused a peer connection', {
      address: from,
      reason,
      why: text,
    })
  }
}
