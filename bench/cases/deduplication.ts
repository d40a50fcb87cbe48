// deduplication: the rate in each mode, the memory per strict id, and the pause of a roll and of a
// fail-over in a range that holds a million ids, beside one that holds none.

import { EastGuard, type Producer, type ProducerRecord } from '../../src/index.ts'
import { numbers } from '../../test/support/groups/records.ts'
import { type LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { LIVE_MEMORY_FLAGS, liveBytes } from '../live-memory.ts'
import { openLoop } from '../open-loop.ts'
import type { Result } from '../report.ts'

const RECORDS = 1_000_000
const ROUND_RECORDS = 400_000
const CALL_RECORDS = 1000
const CALLERS = 8
const ROUNDS = 3
const PROBES_PER_SECOND = 100
const MODES = ['none', 'id', 'strict'] as const
const VALUE = new Uint8Array(100)

type Mode = (typeof MODES)[number]

export async function* deduplication(dir: string): AsyncGenerator<Result> {
  const name = 'deduplication'
  const byMode = await rates(dir)
  for (const mode of MODES) {
    const value = median(byMode[mode])
    const ratio = value / median(byMode.none)
    yield { name, case: `100 B to 12 partitions, ids: ${mode}`, unit: 'records/s', value, ratio }
  }
  const [plain, withIds] = [await measure(dir, 'none'), await measure(dir, 'strict')]
  for (const [what, unit, key] of [
    ['pause of a roll', 'ms', 'rollMs'],
    ['pause of a fail-over', 'ms', 'failoverMs'],
  ] as const) {
    yield { name, case: `${what}, without ids`, unit, value: plain[key] }
    yield {
      name,
      case: `${what}, with ids`,
      unit,
      value: withIds[key],
      ratio: withIds[key] / plain[key],
    }
  }
  const value = (withIds.liveBytes - plain.liveBytes) / RECORDS
  yield { name, case: "live memory per id on the range's leader", unit: 'bytes', value }
}

/** The modes take turns on one cluster, after a round of warm-up. */
async function rates(dir: string): Promise<Record<Mode, number[]>> {
  const cluster = await LocalCluster.form({ parent: dir, brokers: 3, flags: ['--log-level=warn'] })
  try {
    await using client = new EastGuard({ seeds: cluster.seeds })
    const producer = client.producer()
    const measured: Record<Mode, number[]> = { none: [], id: [], strict: [] }
    for (const round of numbers(1 + ROUNDS))
      for (const mode of MODES) {
        const topic = `t-${round}-${mode}`
        await client.admin().createTopic(topic, { policy: policyOf(mode) })
        const rate = await write(producer, recordsOf(topic, mode), ROUND_RECORDS)
        if (round > 0) measured[mode].push(rate)
      }
    return measured
  } finally {
    await cluster.close()
  }
}

function policyOf(mode: Mode): object {
  const ids = mode !== 'none' && { deduplicationWindowMs: 86_400_000, deduplicationMode: mode }
  return { partitions: 12, maxRanges: 1, ...ids }
}

function recordsOf(topic: string, mode: Mode): () => ProducerRecord {
  let sent = 0
  return () => {
    const deduplicationId = mode === 'none' ? undefined : String(sent).padStart(36, 'event-')
    return { topic, key: `key-${sent++ % 1000}`, value: VALUE, deduplicationId }
  }
}

/** Resolves with the records per second. */
async function write(
  producer: Producer,
  record: () => ProducerRecord,
  count: number,
): Promise<number> {
  const startMs = performance.now()
  const caller = async (): Promise<void> => {
    for (const _ of numbers(count / CALL_RECORDS / CALLERS))
      await producer.sendBatch(numbers(CALL_RECORDS).map(record))
  }
  await Promise.all(numbers(CALLERS).map(caller))
  return (count * 1000) / (performance.now() - startMs)
}

async function measure(dir: string, mode: Mode) {
  const flags = ['--log-level=warn', '--auto-balance=false']
  const cluster = await LocalCluster.form({
    parent: dir,
    brokers: 3,
    flags,
    nodeFlags: LIVE_MEMORY_FLAGS,
  })
  try {
    await using client = new EastGuard({ seeds: cluster.seeds })
    const admin = client.admin()
    await admin.createTopic('t', { policy: policyOf(mode) })
    const producer = client.producer()
    const record = recordsOf('t', mode)
    const openSegment = async () => (await admin.describeTopic('t')).ranges[0]?.segments.at(-1)
    const leader = async (): Promise<LocalBroker> => {
      const [{ brokers }, segment] = await Promise.all([admin.describeCluster(), openSegment()])
      const found = brokers.find(({ nodeId }) => nodeId === segment?.replicas[0])
      return cluster.brokers.find(({ name }) => name === found?.displayName) as LocalBroker
    }
    const gapMs = async (event: () => Promise<unknown>): Promise<number> => {
      const before = await openSegment()
      const probes = await openLoop(PROBES_PER_SECOND, pause(300).then(event), () =>
        producer.send(record()),
      )
      if (probes.errors > 0 || (await openSegment())?.segment === before?.segment)
        throw new Error('a send has failed, or the range has no new segment')
      return probes.longestGapMs
    }

    await write(producer, record, RECORDS)
    await pause(3000)
    const bytes = await liveBytes((await leader()).process?.child.pid)

    const [rolls, failovers]: [number[], number[]] = [[], []]
    await admin.alterTopic('t', { segmentEntries: 2 * PROBES_PER_SECOND })
    for (const _ of numbers(ROUNDS)) rolls.push(await gapMs(() => pause(3500)))
    await admin.alterTopic('t', { segmentEntries: RECORDS })
    for (const _ of numbers(ROUNDS)) {
      const victim = await leader()
      failovers.push(await gapMs(() => victim.end('SIGKILL').then(() => pause(1000))))
      await cluster.start(victim)
      await cluster.until('the cluster settles', 120_000)
    }
    return { liveBytes: bytes, rollMs: median(rolls), failoverMs: median(failovers) }
  } finally {
    await cluster.close()
  }
}

function median(values: number[]): number {
  return values.sort((a, b) => a - b)[values.length >> 1] as number
}
