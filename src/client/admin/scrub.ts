// Runs a scrub on every broker and polls each until it is done. A broker that cannot be reached is
// part of the report, so that the results of the others are not lost.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, sleep } from '../../base/timing.ts'
import type { ScrubCounts, ScrubStatus } from '../../model/segment/scrub.ts'
import type { BrokerView, TopicView } from '../../model/topic/metadata.ts'
import { SCRUB_ID_BYTES, type ScrubRequest, scrub } from '../../wire/native/cluster.ts'
import type { Cluster } from '../network/cluster.ts'
import type { BrokerScrub, ScrubOptions, ScrubReport } from './scrub-api.ts'
import { JOB_POLL_MS, SCRUB_ANSWER_MS } from './timings.ts'

const NOT_STARTED: ScrubStatus = { phase: 'scanning', findings: [], ...sumCounts([]) }

export async function scrubCluster(
  cluster: Cluster,
  topic: TopicView | undefined,
  { timeoutMs, onProgress }: ScrubOptions & { readonly timeoutMs: number },
  deadline: Deadline,
): Promise<ScrubReport> {
  const { clock, random } = cluster.ports
  const { signal } = deadline
  const { brokers } = await cluster.describe('describing the cluster', deadline)
  const replicas = new Set(topic?.ranges.flatMap((r) => r.segments.flatMap((s) => s.replicas)))
  const asksAll = topic === undefined || topic.isPartial === true
  const pollers = brokers
    .filter(({ nodeId, role }) => role !== 'removed' && (asksAll || replicas.has(nodeId)))
    .map((broker) => new ScrubPoller(cluster, broker, timeoutMs))
  const request = { scrubId: toHex(random.bytes(SCRUB_ID_BYTES)), topic: topic?.name ?? '' }
  for (;;) {
    await Promise.all(pollers.map((poller) => poller.poll(request, signal)))
    const results = pollers.map(({ result }) => result)
    const report = { ...sumCounts(results), healthy: results.every(isHealthy), brokers: results }
    onProgress?.(report)
    if (pollers.every(({ finished }) => finished)) return report
    await sleep(clock, JOB_POLL_MS, signal)
  }
}

const DOWN = 'the broker is down'

class ScrubPoller {
  result: BrokerScrub
  private readonly cluster: Cluster
  private readonly broker: BrokerView
  private readonly timeoutMs: number
  private answeredAtMs: number

  constructor(cluster: Cluster, broker: BrokerView, timeoutMs: number) {
    this.cluster = cluster
    this.broker = broker
    this.timeoutMs = timeoutMs
    this.answeredAtMs = cluster.ports.clock.monotonic()
    const { nodeId, nodeNumber, state, host } = broker
    const unreachable =
      host === '' ? 'the broker lacks the listener that this client uses' : undefined
    const error = state === 'dead' || state === 'left' ? DOWN : unreachable
    this.result = { ...NOT_STARTED, nodeId, nodeNumber, error }
  }

  get finished(): boolean {
    return this.result.phase === 'done' || this.result.error !== undefined
  }

  async poll(request: ScrubRequest, signal: AbortSignal | undefined): Promise<void> {
    if (this.finished) return
    const { clock } = this.cluster.ports
    const { nodeId, host, clientPort: port } = this.broker
    const connection = this.cluster.at({ host, port })
    try {
      const withinMs = Math.min(SCRUB_ANSWER_MS, this.timeoutMs)
      const status = await connection.request(scrub, request, withinMs, signal)
      if (connection.hello?.nodeId !== nodeId) {
        throw new EastGuardError('CONNECTION_FAILED', `another broker answers at ${host}:${port}`)
      }
      this.result = { ...this.result, ...status }
      this.answeredAtMs = clock.monotonic()
    } catch (error) {
      if (!(error instanceof EastGuardError) || !error.retriable) throw error
      if (this.broker.state === 'suspect') this.result = { ...this.result, error: DOWN }
      else if (clock.monotonic() - this.answeredAtMs >= this.timeoutMs)
        this.result = { ...this.result, error: error.message }
    }
  }
}

function isHealthy({ phase, damaged, repaired, unchecked }: BrokerScrub): boolean {
  return phase === 'done' && damaged === repaired && unchecked === 0
}

function sumCounts(all: readonly ScrubCounts[]): ScrubCounts {
  const sum = (name: keyof ScrubCounts): number =>
    all.reduce((total, counts) => total + counts[name], 0)
  return {
    segmentsTotal: sum('segmentsTotal'),
    segmentsDone: sum('segmentsDone'),
    bytesTotal: sum('bytesTotal'),
    bytesRead: sum('bytesRead'),
    damaged: sum('damaged'),
    repaired: sum('repaired'),
    unchecked: sum('unchecked'),
  }
}
