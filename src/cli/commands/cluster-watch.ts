// Follows a cluster through a procedure that stops brokers, which may include the only seed.

import { formatAddress } from '../../base/address.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Admin, BrokerInfo, Client, ClusterInfo } from '../../client/api.ts'
import type { ProcessReport } from '../../model/cluster/processes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { CommandContext } from '../context.ts'
import { CLUSTER_STABLE_MS, PROCEDURE_POLL_MS, WAIT_PROGRESS_MS } from '../timings.ts'
import { isLive } from './broker-survey.ts'
import { movesIfAvailable, withProgress } from './moves.ts'
import { type Core, withServers } from './servers.ts'

export interface View {
  /** Its client is the one that gave this view. */
  readonly context: CommandContext
  readonly info: ClusterInfo
  readonly brokers: readonly Core[]
}

/** Has the brokers that responded. */
export type Processes = ReadonlyMap<NodeId, ProcessReport>

export interface Wait {
  /** Follows "waiting until" in the progress lines. */
  readonly goal: string
  /** The start of the TIMEOUT error's message, which names the condition that was not met. */
  readonly failure: string
  readonly timeoutS: number
  /** How long there must be no obstacle. Default: long enough for all reports to arrive. */
  readonly stableMs?: number
  /** Whether the progress lines include the bytes left to move. */
  readonly showsMoves?: boolean
  /** Whether `timeoutS` begins again if segments are seen to move in its second half. */
  readonly outlastsMoves?: boolean
  obstacles(view: View): Promise<readonly string[]>
}

export class ClusterWatch {
  latest: View
  private readonly context: CommandContext
  private client: Client

  private constructor(first: View) {
    this.latest = first
    this.context = first.context
    this.client = first.context.client
  }

  static async open(context: CommandContext): Promise<ClusterWatch> {
    return new ClusterWatch(await viewOf(context))
  }

  /** Avoids the brokers that are stopping or have failed. */
  get admin(): Admin {
    return this.client.admin()
  }

  async refresh(): Promise<void> {
    this.latest = await viewOf({ ...this.context, client: this.client })
  }

  private clientOf({ host, clientPort: port }: BrokerInfo): Client {
    return this.context.clientAt(formatAddress({ host, port }))
  }

  /** Turns to another broker if the one that answers is about to stop. */
  avoid(stopping: readonly BrokerInfo[]): void {
    const ids = new Set<string>(stopping.map(({ nodeId }) => nodeId))
    const other = this.addressable().find(({ nodeId }) => !ids.has(nodeId))
    if (other !== undefined && ids.has(this.latest.info.nodeId)) this.client = this.clientOf(other)
  }

  async processes(): Promise<Processes> {
    const listed = await this.admin.describeProcesses(this.context.call)
    return new Map(listed.flatMap(({ nodeId, process }) => (process ? [[nodeId, process]] : [])))
  }

  /** Polls until there is no obstacle, and prints those that remain. Rejects with TIMEOUT. */
  async until(wait: Wait): Promise<void> {
    const { time, signal, out } = this.context
    const { goal, failure, timeoutS, stableMs = CLUSTER_STABLE_MS } = wait
    let deadline = time.now() + 1000 * timeoutS
    let clearSince: number | undefined
    let shown = { text: '', atMs: time.now() }
    for (;;) {
      const text = [...new Set(await this.poll(wait))].join('; ')
      const now = time.now()
      const isLate = now >= deadline - 500 * timeoutS
      if (isLate && wait.outlastsMoves && (await this.isMoving())) deadline = now + 1000 * timeoutS
      clearSince = text === '' ? (clearSince ?? now) : undefined
      if (clearSince !== undefined) {
        if (now - clearSince >= stableMs) return
      } else if (now >= deadline) {
        throw new EastGuardError('TIMEOUT', `${failure} within ${timeoutS} s: ${text}`, {
          hint: 'start any broker that is down and remove other causes, or allow more time with --timeout',
        })
      } else if (text !== shown.text && now - shown.atMs >= WAIT_PROGRESS_MS) {
        shown = { text, atMs: now }
        const status = wait.showsMoves ? await withProgress(this.latest.context, text) : text
        out.note(`  waiting until ${goal}: ${status}`)
      }
      await time.sleep(PROCEDURE_POLL_MS, signal)
    }
  }

  private async isMoving(): Promise<boolean> {
    const moves = await movesIfAvailable(this.latest.context)
    return moves !== undefined && moves.bytesPerSecond > 0
  }

  private async poll(wait: Wait): Promise<readonly string[]> {
    try {
      const view = await viewOf({ ...this.context, client: this.client })
      const { clusterId, shardsLed } = view.info
      if (clusterId !== this.latest.info.clusterId)
        throw new EastGuardError('CLUSTER_MISMATCH', `a broker of cluster ${clusterId} answered`)
      if (shardsLed === 0)
        throw new EastGuardError('METADATA_UNAVAILABLE', 'no metadata shard has a leader')
      this.latest = view
      return await wait.obstacles(view)
    } catch (error) {
      if (!(error instanceof EastGuardError && error.retriable)) throw error
      const others = this.addressable().map((broker) => this.clientOf(broker))
      const clients = [...new Set([this.context.client, ...others])]
      this.client = clients[clients.indexOf(this.client) + 1] ?? this.context.client
      return [error.message]
    }
  }

  private addressable(): readonly Core[] {
    return this.latest.brokers.filter((broker) => isLive(broker) && broker.host !== '')
  }
}

async function viewOf(context: CommandContext): Promise<View> {
  const info = await context.client.admin().describeCluster(context.call)
  return { context, info, brokers: await withServers(context, info.brokers) }
}
