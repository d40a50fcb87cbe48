// Compares when a Fetch returns and what it holds, over the combinations of its four limits.
//
// All fetches of a log are sent together. Once the broker has stopped responding, one more batch
// arrives, long before their deadline. So each fetch returns in one of three distinct periods.

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { BATCH_HEADER_BYTES, batchSize } from '../../../../src/model/batch/header.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { batchOfSize, first } from '../../../support/kafka/partition.ts'
import { allVia, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { ALLOWED, type Difference } from './allowed.ts'
import type { Connections } from './connection.ts'
import { BATCH_BYTES, type FetchLimits, type FetchOutcome } from './fetch-outcome.ts'
import { type Comparison, Sequence } from './sequence.ts'

const WAIT_MS = 8000
const QUIET_MS = 1500
/** A timer may fire this much before the deadline. */
const EARLY_MS = 100

const inBytes = (batches: readonly number[]): number[] =>
  batches.map((count) => count * BATCH_BYTES)
const COMBINATIONS: readonly FetchLimits[] = [0, WAIT_MS].flatMap((maxWaitMs) =>
  [1, ...inBytes([0, 1.5, 2.5, 3, 5, 100])].flatMap((minBytes) =>
    inBytes([0, 0.5, 2.5, 3, 100]).flatMap((maxBytes) =>
      inBytes([0, 0.5, 1.5, 2.5, 3, 100]).map((partitionMaxBytes) => ({
        maxWaitMs,
        minBytes,
        maxBytes,
        partitionMaxBytes,
      })),
    ),
  ),
)

interface Log {
  readonly name: string
  /** The number of batches in each partition. The arriving batch goes to the last one. */
  readonly batches: readonly number[]
  /** Default: 0 for each partition. */
  readonly fetchOffsets?: readonly number[]
  /** The batches behind an open transaction. Its commit arrives instead of a batch. */
  readonly unstableBatches?: number
}

const LOGS: readonly Log[] = [
  { name: 'empty', batches: [0] },
  { name: 'two-batches', batches: [2] },
  { name: 'backlog', batches: [8] },
  { name: 'sealed-backlog', batches: [250] },
  { name: 'three-partitions', batches: [1, 2, 1] },
  { name: 'backlog-and-empty', batches: [8, 0] },
  { name: 'two-backlogs', batches: [8, 8] },
  { name: 'out-of-range', batches: [1, 1], fetchOffsets: [0, 9] },
  { name: 'open-transaction', batches: [2], unstableBatches: 6 },
]

export async function fetchLimits(shared: Comparison): Promise<void> {
  const counts = new Map<string, number>()
  for (const log of LOGS) {
    const configs = [{ name: 'segment.bytes', value: String(2 ** 20) }]
    const topic = { name: log.name, numPartitions: log.batches.length, replicationFactor: 1 }
    const run = new Sequence(shared, 0)
    await run.ask(CREATE_TOPICS, { topics: [{ ...topic, configs }], timeoutMs: 30_000 })
    await run.settle()
    const brokers = [shared.kafka, shared.eastguard]
    const [expected = [], actual = []] = await Promise.all(brokers.map((to) => outcomes(to, log)))
    for (const [at, limits] of COMBINATIONS.entries()) {
      const [kafka, eastguard] = [expected[at], actual[at]] as [FetchOutcome, FetchOutcome]
      const verdict = judge(shared, log, limits, kafka, eastguard)
      counts.set(verdict, (counts.get(verdict) ?? 0) + 1)
    }
    await run.ask(DELETE_TOPICS, { topicNames: [log.name], timeoutMs: 30_000 }, 5)
    await run.settle()
  }
  for (const [verdict, count] of counts) console.log(`${count} fetches: ${verdict}`)
}

function judge(
  { allowedSeen, unexplained }: Comparison,
  log: Log,
  limits: FetchLimits,
  kafka: FetchOutcome,
  eastguard: FetchOutcome,
): string {
  const [a, b] = [JSON.stringify(kafka), JSON.stringify(eastguard)]
  if (a === b) return `the same response, ${kafka.returns}`
  const difference: Difference = {
    api: FETCH.name,
    version: 12,
    request: { ...limits },
    path: 'outcome',
    within: [],
    kafka,
    eastguard,
  }
  const allowed = ALLOWED.find(({ matches }) => matches(difference))
  if (allowed !== undefined) {
    allowedSeen.add(allowed)
    return allowed.subject
  }
  const kind = `Fetch of ${log.name}: ${kafka.returns} in Kafka, ${eastguard.returns} in EastGuard`
  const example = `${kind}\n  ${JSON.stringify(limits)}\n    Kafka:     ${a}\n    EastGuard: ${b}`
  if (!unexplained.has(kind)) unexplained.set(kind, example)
  return kind
}

/** One for each of the combinations. */
async function outcomes(broker: Connections, log: Log): Promise<FetchOutcome[]> {
  const arrive = await fill(broker, log)
  // EastGuard starts a connection's first fetch at the first partition, as Kafka starts every one.
  const consumers = COMBINATIONS.map(() => broker.separate())
  try {
    for (const consumer of consumers) await consumer.call(API_VERSIONS, 0, {})
    const startMs = performance.now()
    let lastResponseMs = startMs
    let hasArrived = false
    const all = Promise.all(
      COMBINATIONS.map(async (limits, at): Promise<FetchOutcome> => {
        const partitions = await fetchFrom(consumers[at] as Connections, log, limits)
        lastResponseMs = performance.now()
        if (!hasArrived) return { returns: 'at once', partitions }
        const isLate = lastResponseMs - startMs >= WAIT_MS - EARLY_MS
        return { returns: isLate ? 'at the deadline' : 'on arrival', partitions }
      }),
    )
    while (lastResponseMs === startMs || performance.now() - lastResponseMs < QUIET_MS)
      await Promise.race([sleep(100), all.then(() => sleep(100))])
    hasArrived = true
    await arrive()
    assert.ok(
      performance.now() - startMs < WAIT_MS - QUIET_MS,
      'the machine is too slow to compare',
    )
    return await all
  } finally {
    for (const consumer of consumers) consumer.close()
  }
}

/** Writes the log, and returns the function that makes more records readable. */
async function fill(broker: Connections, log: Log): Promise<() => Promise<void>> {
  const client: Parameters<typeof allVia>[0] = {
    call: async (api, body, version?: number) =>
      (await broker.call(api, version ?? api.versions[1], body)) ??
      assert.fail(`no response to ${api.name}`),
  }
  const write = async (index: number, count: number): Promise<void> => {
    const partitionData = [{ index, records: [batchOfSize(BATCH_BYTES, Date.now())] }]
    const request = { acks: -1, timeoutMs: 30_000, topicData: [{ name: log.name, partitionData }] }
    for (let written = 0; written < count; written++) {
      const { responses } = await client.call(PRODUCE, request, 11)
      assert.equal(first(first(responses).partitionResponses).errorCode, 0)
    }
  }
  for (const [partition, count] of log.batches.entries()) await write(partition, count)
  if (log.unstableBatches === undefined) return () => write(log.batches.length - 1, 1)
  const transaction = await RawTransaction.start(allVia(client, log.name, sleep), log.name)
  assert.equal(await transaction.produce(12, Date.now()), 'NONE')
  await write(0, log.unstableBatches)
  return async () => assert.equal(await transaction.end('commit', 5), 'NONE')
}

async function fetchFrom(
  consumer: Connections,
  log: Log,
  { partitionMaxBytes, ...limits }: FetchLimits,
): Promise<FetchOutcome['partitions']> {
  const partitions = log.batches.map((_, partition) => ({
    partition,
    fetchOffset: log.fetchOffsets?.[partition] ?? 0,
    partitionMaxBytes,
  }))
  const isolationLevel = log.unstableBatches === undefined ? 0 : 1
  const topics = [{ topic: log.name, partitions }]
  const response = await consumer.call(FETCH, 12, { ...limits, isolationLevel, topics })
  return first(response?.responses ?? []).partitions.map(({ errorCode, records }) => ({
    errorCode,
    ...wholeBatches(records ?? EMPTY),
  }))
}

/** Kafka fills a limit with the start of the next batch, which clients discard. */
function wholeBatches(records: Uint8Array): { batches: number; bytes: number } {
  let [batches, bytes] = [0, 0]
  while (
    bytes + BATCH_HEADER_BYTES <= records.length &&
    bytes + batchSize(records, bytes) <= records.length
  ) {
    bytes += batchSize(records, bytes)
    batches++
  }
  return { batches, bytes }
}
