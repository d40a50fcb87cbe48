// Faults on the links of a simulated cluster.

import type { Cluster } from '../../src/sim/cluster.ts'

function brokersBeside({ machines }: Cluster, host: string): string[] {
  return machines.map((machine) => machine.host).filter((other) => other !== host)
}

/** Cuts the links in both directions: by default to the other brokers, but not to clients. */
export function cutOff(
  cluster: Cluster,
  host: string,
  others: readonly string[] = brokersBeside(cluster, host),
): void {
  for (const other of others) {
    cluster.world.network.cut(host, other)
    cluster.world.network.cut(other, host)
  }
}

/** Undoes `cutOff`. */
export function reconnect(cluster: Cluster, host: string): void {
  for (const other of brokersBeside(cluster, host)) {
    cluster.world.network.heal(host, other)
    cluster.world.network.heal(other, host)
  }
}

/** `latencyMs` is called once for each direction of each link between brokers. */
export function delayBrokerLinks(cluster: Cluster, latencyMs: () => [number, number]): void {
  for (const { host } of cluster.machines) {
    for (const other of brokersBeside(cluster, host))
      cluster.world.network.change(host, other, { latencyMs: latencyMs() })
  }
}
