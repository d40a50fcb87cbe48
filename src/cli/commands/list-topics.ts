// The list-topics command: names for programs, and a table with sizes and states on a terminal.

import type { BrokerInfo, ClusterInfo } from '../../client/api.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RangeIssue, TopicView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { type Cell, showBytesCount } from '../output.ts'
import { LIST_FIGURES_WITHIN_MS } from '../timings.ts'
import { ifAvailable, isLive, surveyBrokers } from './broker-survey.ts'
import { isOffloaded } from './in-sync.ts'

const UNKNOWN = -1
/** The one entry of `segmentBytes` for all segments that only the object store has. */
const OFFLOADED = 'offloaded'

type State = 'ok' | RangeIssue['kind']

interface Figures {
  readonly partitions: number
  readonly replicas: number
  readonly state: State
  /** The size of the longest copy of each segment, or UNKNOWN if no replica has reported it. */
  readonly segmentBytes: Map<string, number>
}

export async function listTopics(
  context: CommandContext,
  options: { readonly internal?: true },
): Promise<void> {
  const { out, client, call } = context
  const names = await client.admin().listTopics({ ...call, ...options })
  if (out.json) await out.document({ topics: [...names] })
  else if (names.length === 0) out.note("there are no topics; 'create-topic <topic>' makes one")
  else if (!out.terminal) for (const name of names) await out.line(name)
  else {
    const figures = await figuresOf(context, names)
    await out.table(
      ['topic', 'partitions', 'replicas', 'size', 'state'],
      names.map((name) => [name, ...cellsOf(figures.get(name))]),
    )
  }
}

async function figuresOf(
  context: CommandContext,
  names: readonly string[],
): Promise<ReadonlyMap<string, Figures>> {
  const { client, call, out } = context
  const all = new Map<string, Figures>()
  const info = await ifAvailable(client.admin().describeCluster(call))
  if (info === undefined) return all
  const live = new Set(info.brokers.filter(isLive).map(({ nodeId }) => nodeId))
  const silent = await surveyBrokers(context, info, {
    names,
    deadline: performance.now() + LIST_FIGURES_WITHIN_MS,
    onTopic(topic, broker) {
      const figures = all.get(topic.name) ?? {
        partitions: topic.policy.partitions,
        replicas: topic.policy.replicationFactor,
        state: stateOf(topic, info, live),
        segmentBytes: new Map(),
      }
      all.set(topic.name, figures)
      addSizes(figures.segmentBytes, topic, broker)
    },
  })
  for (const { nodeNumber } of silent) out.note(`broker ${nodeNumber} did not report its sizes`)
  for (const [name, { segmentBytes }] of all) {
    if (!segmentBytes.has(OFFLOADED)) continue
    const remote = await ifAvailable(client.admin().describeRemoteStorage(name, call))
    segmentBytes.set(OFFLOADED, remote?.offloadedBytes ?? UNKNOWN)
  }
  return all
}

function addSizes(sizes: Map<string, number>, topic: TopicView, { nodeId }: BrokerInfo): void {
  for (const { range, segments } of topic.ranges) {
    for (const { segment, state, replicas, held, endEntry = 0 } of segments) {
      // A replica has no file for an empty segment, and a part of a sealed one says nothing.
      const knows = replicas.includes(nodeId) && (held?.entries ?? 0) >= endEntry
      const key = isOffloaded({ state, replicas }) ? OFFLOADED : `${range}/${segment}`
      sizes.set(key, Math.max(sizes.get(key) ?? UNKNOWN, knows ? (held?.bytes ?? 0) : UNKNOWN))
    }
  }
}

/** The cluster lists only a sample of its issues, so the others follow from the live brokers. */
function stateOf(topic: TopicView, info: ClusterInfo, live: ReadonlySet<NodeId>): State {
  const { replicationFactor, minInsyncReplicas } = topic.policy
  const kinds = info.issues.filter((issue) => issue.topic === topic.name).map(({ kind }) => kind)
  for (const { replicas, state, endEntry } of topic.ranges.flatMap(({ segments }) => segments)) {
    if (isOffloaded({ state, replicas })) continue
    const count = replicas.filter((node) => live.has(node)).length
    const cannotRoll = state === 'open' && count < replicas.length && live.size < minInsyncReplicas
    if ((count === 0 && endEntry !== 0) || cannotRoll) return 'unavailable'
    if (count < replicationFactor) kinds.push('under-replicated')
  }
  return kinds.includes('unavailable') ? 'unavailable' : (kinds[0] ?? 'ok')
}

function cellsOf(figures: Figures | undefined): readonly Cell[] {
  if (figures === undefined) return ['-', '-', '-', '-']
  const sizes = [...figures.segmentBytes.values()]
  const size = sizes.includes(UNKNOWN) ? '-' : showBytesCount(sizes.reduce((a, b) => a + b, 0))
  return [figures.partitions, figures.replicas, size, figures.state]
}
