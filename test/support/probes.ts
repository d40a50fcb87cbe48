// Asks a simulated broker's HTTP port, as a probe or a load balancer does.

import type { HttpResponse } from '../../src/ports/http.ts'
import type { Cluster } from '../../src/sim/cluster.ts'

export async function statusAt(cluster: Cluster, broker: number, path: string): Promise<number> {
  return (await responseAt(cluster, broker, path)).status
}

export function responseAt(cluster: Cluster, broker: number, path: string): Promise<HttpResponse> {
  return cluster.world.network.request(
    { host: cluster.machine(broker).host, port: 2924 },
    {
      method: 'GET',
      path,
      rawPath: path,
      headers: {},
      query: {},
      remote: { host: 'probe', port: 1 },
      closed: new Promise(() => {}),
      transfers: () => [],
      disconnect: () => {},
      readBody: async () => undefined,
    },
  )
}
