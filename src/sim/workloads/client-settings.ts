// SDK settings shared by the clients of the replication scenario.

import { EastGuardClient } from '../../client/client.ts'
import type { ProcessPorts } from '../process.ts'
import { brokerHost, CLIENT_PORT } from '../settings.ts'

export const CLIENT_TIMEOUT_MS = 6000

export interface ClientOptions {
  readonly ports: ProcessPorts
  /** Number of brokers. */
  readonly brokers: number
}

/** `near` is the broker that the client prefers to read from. */
export function connect(
  host: string,
  { ports, brokers }: ClientOptions,
  near?: number,
): EastGuardClient {
  return new EastGuardClient(
    {
      seeds: Array.from({ length: brokers }, (_, i) => `${brokerHost(i)}:${CLIENT_PORT}`),
      clientName: host,
      connectTimeoutMs: 300,
      requestTimeoutMs: CLIENT_TIMEOUT_MS,
      backoffMs: 20,
      backoffMaxMs: 500,
      hostLabel: near === undefined ? host : brokerHost(near),
    },
    ports,
  )
}
