// The events. Each gets a new cluster, and returns its figures.

import type { TopicId } from '../../src/model/ids.ts'
import { pause } from '../../test/support/time.ts'
import { BATCH_RECORDS, HISTORY, randomBatch, seal, upload } from '../cases/tiering.ts'
import { preload } from '../preload.ts'
import { diskBytes } from '../process.ts'
import { readInProcess } from '../reader-process.ts'
import { openSegments, replicasOf } from '../replicas.ts'
import type { Result } from '../report.ts'
import { withStore } from '../stores.ts'
import { policyOn } from '../workload.ts'
import { type Period, percentile, SLOW_MS } from './latency-log.ts'
import { type EventOptions, Run } from './run.ts'

const PER_SECOND = 3500
const SLOW_DISK_PER_SECOND = 300
const START_SECONDS = 15
const BASELINE_MS = 8000
/** Observed after a restart or a recovery, because load can return to a broker later. */
const AFTER_MS = 8000
const SEGMENT_BYTES = 128 * 1024 ** 2

type Figure = Omit<Result, 'name'>
type Scenario = (name: string, options: EventOptions) => Promise<Figure[]>

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'slow-disk': (name, options) => slowDisk(name, options, 3),
  'slow-disk-4': (name, options) => slowDisk(name, options, 4),
  restart,
  replay,
  upload: uploadHistory,
  start,
  kill,
  traffic,
}

/** Warms up, and returns the undisturbed period that follows. */
async function baseline(run: Run): Promise<Period> {
  await run.period('warm-up', () => pause(run.options.warmup * 1000))
  return run.period('before', () => pause(BASELINE_MS))
}

function latencyOf(
  run: Run,
  what: string,
  period: Period,
  before?: Period,
  includes?: (n: number) => boolean,
): Figure {
  const { p50Ms, p99Ms, maxMs, slowShare, errors } = run.latency.summary(period, includes)
  return {
    case: `${what}, ${((period.toMs - period.fromMs) / 1000).toFixed(0)} s`,
    unit: `% over ${SLOW_MS} ms`,
    value: 100 * slowShare,
    ...(before !== undefined && { ratio: p99Ms / run.latency.summary(before).p99Ms }),
    p50_ms: p50Ms,
    p99_ms: p99Ms,
    max_ms: maxMs,
    errors,
  }
}

function readBack({ lost, misordered }: Run): Figure {
  return { case: 'read twice or out of order', unit: 'records', value: misordered, lost }
}

async function slowDisk(name: string, options: EventOptions, brokers: number): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers, faulty: true }, options)
  const { victim } = run
  const syncsTake = (ms: number, forMs: number): Promise<Period> =>
    run.period(`${victim.name} adds ${ms} ms to each sync`, async () => {
      await victim.fault({ kind: 'slow-syncs', ms })
      await pause(forMs)
    })
  const { before, slow, after } = await run.underLoad(SLOW_DISK_PER_SECOND, async () => ({
    before: await baseline(run),
    slow: await syncsTake(options.syncMs, options.seconds * 1000),
    after: await syncsTake(0, AFTER_MS),
  }))
  const normalMs = run.latency.normalFromMs(slow)
  const untilNormal = (what: string, atMs: number): Figure => ({
    case: what,
    unit: 's',
    value: (atMs - slow.fromMs) / 1000,
  })
  return [
    latencyOf(run, 'before', before),
    latencyOf(run, 'while it is slow', slow, before),
    ...(normalMs === undefined
      ? [untilNormal('latency is still not normal after', slow.toMs)]
      : [
          untilNormal('latency is normal after', normalMs),
          latencyOf(run, 'from then on', { ...slow, fromMs: normalMs }, before),
        ]),
    latencyOf(run, 'after the disk recovers', after, before),
    readBack(run),
  ]
}

async function restart(name: string, options: EventOptions): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers: 3 }, options)
  const restartAll = async (): Promise<void> => {
    for (const broker of run.cluster.brokers) {
      run.step(`SIGTERM to ${broker.name}`)
      const exit = await broker.end('SIGTERM')
      if (exit !== 0) throw new Error(`${broker.name} did not stop cleanly: ${exit}`)
      run.step(`${broker.name} has exited and starts`)
      await run.startAgain(broker)
      run.step(`${broker.name} is ready`)
      await run.settled()
      run.step('settled')
    }
  }
  const { before, during, after } = await run.underLoad(PER_SECOND, async () => ({
    before: await baseline(run),
    during: await run.period('rolling restart', restartAll),
    after: await run.period('after', () => pause(AFTER_MS)),
  }))
  return [
    latencyOf(run, 'before', before),
    latencyOf(run, 'through the restart', during, before),
    latencyOf(run, 'after it', after, before),
    readBack(run),
  ]
}

interface History {
  readonly topicId: TopicId
  readonly bytes: number
  readonly records: number
}

async function historyLeaderPort(run: Run): Promise<number> {
  const [leader] = await replicasOf(run.measured, HISTORY)
  if (leader === undefined) throw new Error('the topic has no leader')
  return leader.port
}

/** Resolves when all of it is in sealed segments with digests. */
async function writeHistory(run: Run, bytes: number): Promise<History> {
  const policy = { partitions: 1, ...policyOn(run.measured), segmentBytes: SEGMENT_BYTES }
  const { topicId } = await run.client.admin().createTopic(HISTORY, { policy })
  const batch = randomBatch()
  const batches = Math.ceil(bytes / batch.length)
  await preload(await historyLeaderPort(run), topicId, 1, batch, batches)
  await seal(run.client, batches * BATCH_RECORDS)
  return { topicId, bytes: batches * batch.length, records: batches * BATCH_RECORDS }
}

/** `move` returns the bytes that it has read or uploaded. */
async function besideHistory(
  run: Run,
  what: string,
  move: (history: History) => Promise<number>,
): Promise<Figure[]> {
  const history = await writeHistory(run, run.options.history)
  let bytes = 0
  const { before, during } = await run.underLoad(PER_SECOND, async () => ({
    before: await baseline(run),
    during: await run.period(what, async () => {
      bytes = await move(history)
    }),
  }))
  return [
    latencyOf(run, 'before', before),
    latencyOf(run, `through the ${what}`, during, before),
    { case: `the ${what}`, unit: 'MB/s', value: bytes / 1000 / (during.toMs - during.fromMs) },
    readBack(run),
  ]
}

async function replay(name: string, options: EventOptions): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers: 3 }, options)
  return await besideHistory(run, 'replay', async ({ topicId, records }) => {
    const port = await historyLeaderPort(run)
    const partitions = [{ partition: 0, from: 0, end: records }]
    let bytes = 0
    for (const endMs = performance.now() + options.seconds * 1000; performance.now() < endMs; ) {
      run.step('a consumer starts at offset 0')
      bytes += (await readInProcess({ port, topicId, partitions, again: false })).bytes
    }
    return bytes
  })
}

function uploadHistory(name: string, options: EventOptions): Promise<Figure[]> {
  return withStore(options.store, options.storeDir ?? options.dir, async (_, storeFlags) => {
    const flags = ['--retention-check-ms=1s', ...storeFlags]
    await using run = await Run.start(name, { brokers: 3, flags }, options)
    return await besideHistory(run, 'upload', async ({ bytes }) => {
      await upload(run.client)
      return bytes
    })
  })
}

async function start(name: string, options: EventOptions): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers: 3 }, options)
  const { first, warm } = await run.underLoad(PER_SECOND, async () => ({
    first: await run.period('the load begins', () => pause(START_SECONDS * 1000)),
    warm: await baseline(run),
  }))
  return [latencyOf(run, 'at first', first, warm), latencyOf(run, 'warm', warm), readBack(run)]
}

/** With three brokers, the killed one leads some ranges and follows the others. */
async function kill(name: string, options: EventOptions): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers: 3 }, options)
  const { victim } = run
  const { before, isLed, during } = await run.underLoad(PER_SECOND, async () => ({
    before: await baseline(run),
    isLed: await ledByVictim(run),
    during: await run.period(`SIGKILL to ${victim.name}`, () =>
      Promise.all([victim.end('SIGKILL'), pause(options.seconds * 1000)]),
    ),
  }))
  const figuresOf = (role: string, led: boolean): Figure[] => {
    const topicOf = (n: number): number => n % isLed.length
    const pauses = Float64Array.from(
      [...isLed.keys()].filter((topic) => isLed[topic] === led),
      (topic) => run.latency.summary(during, (n) => topicOf(n) === topic).maxMs,
    ).sort()
    return [
      latencyOf(run, `without their ${role}`, during, before, (n) => isLed[topicOf(n)] === led),
      {
        case: `longest send of each range without its ${role}`,
        unit: 'ranges',
        value: pauses.length,
        p50_ms: percentile(pauses, 0.5),
        max_ms: percentile(pauses, 1),
      },
    ]
  }
  return [
    latencyOf(run, 'before', before),
    ...figuresOf('follower', false),
    ...figuresOf('leader', true),
    readBack(run),
  ]
}

/** For each topic, whether the victim leads its range. */
async function ledByVictim({ client, topics, victim }: Run): Promise<boolean[]> {
  const { brokers } = await client.admin().describeCluster()
  const nodeId = brokers.find(({ clientPort }) => clientPort === victim.port)?.nodeId
  const views = await client.admin().describeTopics(topics)
  const led = views.filter((view) => openSegments(view)[0]?.replicas[0] === nodeId)
  return topics.map((topic) => led.some(({ name }) => name === topic))
}

async function traffic(name: string, options: EventOptions): Promise<Figure[]> {
  await using run = await Run.start(name, { brokers: 3 }, options)
  const { brokers } = run.measured
  const total = (kind: 'read' | 'write'): number =>
    brokers.reduce((sum, { child }) => sum + diskBytes(child.pid, kind), 0)
  // The first pass preallocates the WAL files, which later writes reuse.
  await writeHistory(run, options.history / 2)
  await run.client.admin().deleteTopic(HISTORY)
  const before = { read: total('read'), write: total('write') }
  const { bytes } = await writeHistory(run, options.history)
  await pause(AFTER_MS)
  return (['write', 'read'] as const).map((kind) => ({
    case: `disk ${kind}s per stored byte and replica`,
    unit: 'bytes',
    value: (total(kind) - before[kind]) / bytes / brokers.length,
  }))
}
