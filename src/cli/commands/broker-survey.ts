// Asks each live broker to describe many topics, because only a broker itself knows the size of its
// copies. Topics are requested in batches, so 10,000 of them take 100 requests per broker.

import { formatAddress } from '../../base/address.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Admin, BrokerInfo, CallOptions, ClusterInfo } from '../../client/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { SURVEY_ANSWER_MS } from '../timings.ts'

const BATCH_TOPICS = 100
const BATCHES_IN_FLIGHT = 4
const BROKERS_IN_FLIGHT = 8

export interface Survey {
  readonly names: readonly string[]
  /** No request is sent after this time of `performance.now()`. */
  readonly deadline: number
  readonly onTopic: (topic: TopicView, broker: BrokerInfo) => void
}

export function isLive({ state }: BrokerInfo): boolean {
  return state === 'alive' || state === 'suspect'
}

export function clientAddress({ host, clientPort }: BrokerInfo): string {
  return formatAddress({ host, port: clientPort })
}

/** Undefined if the cluster refuses or fails the call. Rejects if the command is interrupted. */
export async function ifAvailable<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof EastGuardError && error.code !== 'ABORTED') return undefined
    throw error
  }
}

/** Leaves out topics that cannot be described. Returns the live brokers that did not finish. */
export async function surveyBrokers(
  { client, clientAt, call }: CommandContext,
  info: ClusterInfo,
  survey: Survey,
): Promise<readonly BrokerInfo[]> {
  const options = { ...call, timeoutMs: SURVEY_ANSWER_MS }
  const ask = async (broker: BrokerInfo): Promise<boolean> => {
    const { nodeId, host, state } = broker
    // The broker lacks the listener that this client uses, or would keep the command waiting.
    if (host === '' || state !== 'alive') return false
    const admin = (nodeId === info.nodeId ? client : clientAt(clientAddress(broker))).admin()
    // Another broker may have the address by now.
    if ((await admin.describeCluster(options)).nodeId !== nodeId) return false
    await forEachConcurrently(batchesOf(survey.names), BATCHES_IN_FLIGHT, async (names) => {
      for (const topic of await describe(admin, names, options, survey.deadline))
        survey.onTopic(topic, broker)
    })
    return true
  }
  const silent: BrokerInfo[] = []
  await forEachConcurrently(info.brokers.filter(isLive), BROKERS_IN_FLIGHT, async (broker) => {
    if ((await ifAvailable(ask(broker))) !== true) silent.push(broker)
  })
  return silent
}

function batchesOf(names: readonly string[]): (readonly string[])[] {
  return Array.from({ length: Math.ceil(names.length / BATCH_TOPICS) }, (_, i) =>
    names.slice(i * BATCH_TOPICS, (i + 1) * BATCH_TOPICS),
  )
}

/** Halves a batch in which a topic is refused, or is cut short because the response is full. */
async function describe(
  admin: Admin,
  names: readonly string[],
  options: CallOptions,
  deadline: number,
): Promise<readonly TopicView[]> {
  if (performance.now() >= deadline) throw new EastGuardError('TIMEOUT', 'describing the topics')
  try {
    const topics = await admin.describeTopics(names, options)
    if (topics.every(({ logStartOffsets }) => logStartOffsets.length > 0)) return topics
  } catch (error) {
    const ofTopic = ['UNKNOWN_TOPIC', 'NOT_AUTHORIZED', 'FRAME_TOO_LARGE']
    if (!(error instanceof EastGuardError) || !ofTopic.includes(error.code)) throw error
  }
  if (names.length === 1) return []
  const half = Math.ceil(names.length / 2)
  return [
    ...(await describe(admin, names.slice(0, half), options, deadline)),
    ...(await describe(admin, names.slice(half), options, deadline)),
  ]
}
