// Simulated operator: drains and removes brokers through the SDK, with retries. It also polls the
// cluster description to check that node numbers are stable and unique.

import { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import type { ClusterInfo } from '../../client/api.ts'
import { EastGuardClient } from '../../client/client.ts'
import { Cluster } from '../../client/network/cluster.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerView, NodeRole } from '../../model/topic/metadata.ts'
import { describeCluster } from '../../wire/native/cluster.ts'
import type { Context } from '../context.ts'
import type { ProcessPorts } from '../process.ts'
import { brokerHost, CLIENT_PORT } from '../settings.ts'

const TIMEOUT_MS = 3000
const CHECK_EVERY_MS = 3000

export interface Described {
  readonly shards: number
  readonly shardsLed: number
  readonly brokers: readonly BrokerView[]
}

export class Operator {
  /** Acknowledged role of each node. */
  readonly roles: Map<NodeId, NodeRole> = new Map()
  /** Number of unfinished role changes. */
  pending = 0
  private readonly context: Context
  private readonly ports: ProcessPorts
  private readonly client: EastGuardClient
  private readonly direct: Cluster
  private readonly numbers = new Map<NodeId, number>()
  private readonly owners = new Map<number, NodeId>()
  private polls = 0
  private last: Promise<void> = Promise.resolve()

  constructor(context: Context) {
    const { cluster } = context
    const ports = cluster.clientPorts('operator')
    this.context = context
    this.ports = ports
    const settings = {
      clientName: 'operator',
      connectTimeoutMs: 300,
      requestTimeoutMs: TIMEOUT_MS,
      backoffMs: 20,
      backoffMaxMs: 200,
    }
    this.client = cluster.connect(settings, ports)
    const seeds = cluster.machines.map(({ host }) => ({ host, port: CLIENT_PORT }))
    this.direct = new Cluster(ports, { ...settings, seeds })
  }

  /** Starts polling the brokers round-robin. */
  start(): void {
    this.ports.clock.after(CHECK_EVERY_MS, () => {
      void this.describe(this.polls++ % this.context.cluster.machines.length)
      this.start()
    })
  }

  /** Queues a role change. Resolves once it succeeds or is permanently rejected. */
  setRole(node: NodeId, role: NodeRole): Promise<void> {
    this.pending++
    this.last = this.last.then(() => this.retryRole(node, role))
    return this.last
  }

  private async retryRole(node: NodeId, role: NodeRole): Promise<void> {
    const { ports, context } = this
    for (;;) {
      try {
        await this.client.admin().setBrokerRole(node, role, { timeoutMs: TIMEOUT_MS })
        this.roles.set(node, role)
        context.trace(`operator: ${node} is ${role}`)
        break
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        context.trace(`operator: cannot set ${node} to ${role}: ${error.code}`)
        if (error.code === 'UNKNOWN_BROKER' || error.code === 'METADATA_CONFLICT') break
      }
      await sleep(ports.clock, 500)
    }
    this.pending--
  }

  /**
   * Follows the remedy for a range that waits for a second answer: removes the brokers that are not
   * `live`. It does nothing while no range waits, so that everything else must heal unaided.
   */
  async removeAwaited(live: ReadonlySet<NodeId | undefined>): Promise<void> {
    const { issues = [], brokers = [] } = await this.client
      .admin()
      .describeCluster()
      .catch((error: unknown): Partial<ClusterInfo> => {
        if (!(error instanceof EastGuardError)) throw error
        return {}
      })
    if (!issues.some(({ why }) => why.includes('remove those that are gone for good'))) return
    this.context.count('removals of awaited brokers')
    for (const { nodeId } of brokers) if (!live.has(nodeId)) await this.setRole(nodeId, 'removed')
  }

  /** Fetches one broker's cluster description. Undefined if the request fails. */
  async describe(broker: number): Promise<Described | undefined> {
    const address = { host: brokerHost(broker), port: CLIENT_PORT }
    try {
      const described = await this.direct.at(address).request(describeCluster, {}, TIMEOUT_MS)
      for (const other of described.brokers) this.checkNumber(other)
      return described
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      return undefined
    }
  }

  private checkNumber({ nodeId, nodeNumber }: BrokerView): void {
    // 0 means not assigned yet.
    if (nodeNumber === 0) return
    const before = this.numbers.get(nodeId) ?? nodeNumber
    const owner = this.owners.get(nodeNumber) ?? nodeId
    this.numbers.set(nodeId, nodeNumber)
    this.owners.set(nodeNumber, nodeId)
    if (before === nodeNumber && owner === nodeId) return
    const whose = owner === nodeId ? `it was ${before} before` : `${owner} has it`
    this.context.violation(`node ${nodeId} has the number ${nodeNumber}, and ${whose}`)
  }
}
