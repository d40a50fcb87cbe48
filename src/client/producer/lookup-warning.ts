// Warns when records wait long for their topic to be looked up, as they do when no broker is
// reachable. Lookups fail together, so there is one warning until a lookup succeeds again.

import type { Cluster } from '../network/cluster.ts'
import { addressName } from '../network/route.ts'
import { STALL_WARNING_MS } from '../network/stall-reporter.ts'

export class LookupWarning {
  private readonly cluster: Cluster
  private warned = false

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  waiting(topic: string, waitedMs: number): void {
    if (this.warned || waitedMs < STALL_WARNING_MS) return
    this.warned = true
    const { ports, settings } = this.cluster
    const error = this.cluster.lookupError(topic)
    const reason = error?.message ?? `no answer from ${settings.seeds.map(addressName).join(', ')}`
    const seconds = Math.round(waitedMs / 1000)
    ports.log.warn(`'${topic}' could not be written for ${seconds} s, still retrying: ${reason}`, {
      code: error?.code ?? 'TIMEOUT',
    })
  }

  found(topic: string): void {
    if (this.warned) this.cluster.ports.log.info(`a broker has answered; writing to '${topic}'`)
    this.warned = false
  }
}
