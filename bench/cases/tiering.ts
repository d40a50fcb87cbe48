// tiering: a topic is uploaded, offloaded and read back, beside the store's own rates. A producer's
// latency and the brokers' memory are measured in each phase. See docs/internals/performance.md.

import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { size, wholeNumber } from '../../src/cli/commands/arguments.ts'
import { isSettling } from '../../src/cli/commands/describe-topic.ts'
import type { EastGuard } from '../../src/index.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../src/model/batch/encode.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { topicDir } from '../../src/storage/remote/keys.ts'
import { pause, within } from '../../test/support/time.ts'
import { type OpenLoopResult, openLoop } from '../open-loop.ts'
import { preload } from '../preload.ts'
import { probeStoreRead, probeStoreWrite } from '../probes/object-store.ts'
import { residentBytes } from '../process.ts'
import { readInProcess } from '../reader-process.ts'
import { replicasOf } from '../replicas.ts'
import { latencies, print, printProgress, type Result } from '../report.ts'
import { STORES, type StoreKind, withStore } from '../stores.ts'
import { type Measured, policyOn, withBrokers } from '../workload.ts'

const MIB = 1024 ** 2
const DEFAULT_SIZES = [1024 * MIB, 10_240 * MIB]
export const HISTORY = 'history'
const LIVE = 'live'
/** Both default sizes have enough of these for the most uploads that run at once. */
const SEGMENT_BYTES = 128 * MIB
export const BATCH_RECORDS = 62
const PRODUCED_PER_SECOND = 1000
const SAMPLE_MS = 50
const PHASE_MS = 3_600_000

interface Options {
  readonly sizes: readonly number[]
  readonly store: StoreKind
  readonly brokers: number
  readonly uploadRate?: number
  readonly seconds: number
  readonly dir: string
  readonly storeDir?: string
  readonly json?: true
}

type Figure = Omit<Result, 'name'>

interface Phase {
  readonly producer: OpenLoopResult
  readonly peakBytes: number
}

export async function tiering(args: readonly string[]): Promise<void> {
  const options = parse(args)
  const flags = ['--retention-check-ms=1s']
  if (options.uploadRate !== undefined)
    flags.push(`--object-store-upload-bytes-per-second=${options.uploadRate}`)
  const results: Result[] = []
  const firstPeaks = new Map<string, number>()
  for (const bytes of options.sizes) {
    const report = (figure: Figure): void => {
      const result = { name: 'tiering', ...figure, case: `${labelOf(bytes)}: ${figure.case}` }
      if (figure.unit === 'MiB') {
        const first = firstPeaks.get(figure.case)
        if (first === undefined) firstPeaks.set(figure.case, figure.value)
        else result.ratio = figure.value / first
      }
      results.push(result)
      if (options.json) print([result], true)
      else printProgress(result)
    }
    await withStore(options.store, options.storeDir ?? options.dir, (store, storeFlags) => {
      const run = async (measured: Measured): Promise<void> => {
        for await (const figure of measure(measured, store, bytes, options.seconds)) report(figure)
      }
      return withBrokers(options.dir, options.brokers, run, [...flags, ...storeFlags])
    })
  }
  if (!options.json) print(results, false)
}

function parse(args: readonly string[]): Options {
  const sizes = (text: string, earlier: readonly number[]): number[] => [
    ...(earlier === DEFAULT_SIZES ? [] : earlier),
    size(text),
  ]
  const command = new Command('bench tiering')
    .addOption(
      new Option('--sizes <size...>', 'the sizes of the topic')
        .argParser(sizes)
        .default(DEFAULT_SIZES, '1GiB 10GiB'),
    )
    .addOption(new Option('--store <kind>', 'the object store').choices(STORES).default(STORES[0]))
    .option('--brokers <n>', 'the number of brokers', wholeNumber(1), 3)
    .option('--upload-rate <size>', "each broker's limit per second; default: the broker's", size)
    .option('--seconds <n>', 'how long the producer runs alone', wholeNumber(1), 10)
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--store-dir <path>', 'a directory for the store; default: --dir')
    .option('--json', 'one JSON object per result')
  const options = command.parse(args, { from: 'user' }).opts<Options>()
  if (options.sizes.some((bytes) => bytes < MIB)) command.error('--sizes takes 1MiB or more')
  return options
}

function labelOf(bytes: number): string {
  const [unit, value] = bytes < 1024 * MIB ? ['MiB', bytes / MIB] : ['GiB', bytes / 1024 / MIB]
  return `${Number(value.toFixed(2))} ${unit}`
}

async function* measure(
  measured: Measured,
  store: ObjectStore,
  bytes: number,
  seconds: number,
): AsyncGenerator<Figure> {
  const admin = measured.client.admin()
  const policy = { partitions: 1, ...policyOn(measured) }
  await admin.createTopic(LIVE, { policy })
  const { topicId } = await admin.createTopic(HISTORY, {
    policy: { ...policy, segmentBytes: SEGMENT_BYTES },
  })
  const leaderPort = async (): Promise<number> => {
    const [leader] = await replicasOf(measured, HISTORY)
    if (leader === undefined) throw new Error('the topic has no leader')
    return leader.port
  }
  const batch = randomBatch()
  const batches = Math.ceil(bytes / batch.length)
  const total = batches * batch.length
  await preload(await leaderPort(), topicId, 1, batch, batches)
  await seal(measured.client, batches * BATCH_RECORDS)

  const writeLimit = await probeStoreWrite(store, total)
  // The first is a warm-up.
  await phase(measured, pause(seconds * 1000))
  const first = await phase(measured, pause(seconds * 1000))

  const uploading = upload(measured.client)
  const duringUpload = await phase(measured, uploading)
  yield rate('upload', (total * 1000) / (await uploading), writeLimit)

  await admin.alterTopic(HISTORY, { localRetentionMs: 0 })
  await within(PHASE_MS, 'the local copies are gone', async () => {
    const { offloadedSegments, uploadedSegments } = await admin.describeRemoteStorage(HISTORY)
    return offloadedSegments === uploadedSegments && !hasFiles(measured)
  })
  const read = async (): Promise<number> => {
    const partitions = [{ partition: 0, from: 0, end: batches * BATCH_RECORDS }]
    const got = await readInProcess({ port: await leaderPort(), topicId, partitions, again: false })
    if (got.bytes !== total) throw new Error(`the reader got ${got.bytes} of ${total} bytes`)
    return (got.bytes * 1000) / got.ms
  }
  const before = await probeStoreRead(store, topicDir(topicId))
  const readRate = await read()
  const readLimit = Math.max(before, await probeStoreRead(store, topicDir(topicId)))
  yield rate('catch-up', readRate, readLimit)
  const reading = read()
  const duringRead = await phase(measured, reading)
  yield rate('catch-up beside the producer', await reading, readLimit)

  // A slow baseline, as of brokers that are still warming up, would hide the effect.
  const last = await phase(measured, pause(seconds * 1000))
  const alone = { ...first, producer: (p99Of(last) < p99Of(first) ? last : first).producer }
  yield* figuresOf('at rest', alone, alone)
  yield* figuresOf('during the upload', duringUpload, alone)
  yield* figuresOf('during the catch-up', duringRead, alone)
}

/** Random, because a store may compress what it gets. */
export function randomBatch(): Uint8Array {
  const builder = new BatchBuilder()
  for (let i = 0; i < BATCH_RECORDS; i++) builder.append(null, randomBytes(1024), [], Date.now())
  return builder.finish(NOT_IDEMPOTENT)
}

/** Rolls the last segment, and waits for the digests, which would disturb the baseline. */
export async function seal(client: EastGuard, records: number): Promise<void> {
  const admin = client.admin()
  await admin.alterTopic(HISTORY, { segmentMs: 1000 })
  await within(PHASE_MS, 'all records are in settled segments', async () => {
    const segments = (await admin.describeTopic(HISTORY)).ranges.flatMap((range) => range.segments)
    return segments.at(-1)?.firstOffsets[0] === records && !segments.some(isSettling)
  })
}

/** Resolves with the milliseconds that it took. */
export async function upload(client: EastGuard): Promise<number> {
  const admin = client.admin()
  const beganMs = performance.now()
  await admin.alterTopic(HISTORY, { remoteStorage: 'enabled' })
  await within(PHASE_MS, 'the topic is uploaded', async () => {
    const { uploadedSegments, pendingSegments } = await admin.describeRemoteStorage(HISTORY)
    return uploadedSegments > 0 && pendingSegments === 0
  })
  return performance.now() - beganMs
}

function hasFiles({ brokers }: Measured): boolean {
  try {
    return brokers.some(({ dataDir }) =>
      readdirSync(join(dataDir, 'topics'), { recursive: true, encoding: 'utf8' }).some(
        (path) => path.startsWith(`${HISTORY}-`) && path.endsWith('.log'),
      ),
    )
  } catch (error) {
    // A directory was deleted while it was read.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true
    throw error
  }
}

/** Produces and samples memory until `until` settles. */
async function phase({ client, brokers }: Measured, until: Promise<unknown>): Promise<Phase> {
  let peakBytes = 0
  const sample = (): void => {
    peakBytes = Math.max(peakBytes, ...brokers.map(({ child }) => residentBytes(child.pid)))
  }
  const timer = setInterval(sample, SAMPLE_MS)
  await using sender = client.producer({ lingerMs: 0 })
  const value = new Uint8Array(800)
  const send = (): Promise<unknown> => sender.send({ topic: LIVE, value })
  const producer = await openLoop(PRODUCED_PER_SECOND, until, send)
  clearInterval(timer)
  sample()
  return { producer, peakBytes }
}

function rate(what: string, perSecond: number, limit: number): Figure {
  const [value, ratio] = [perSecond / 1e6, perSecond / limit]
  return { case: what, unit: 'MB/s', value, limit: limit / 1e6, ratio }
}

function p99Of({ producer }: Phase): number {
  return producer.latency.getValueAtPercentile(99) / 1000
}

function figuresOf(when: string, measured: Phase, alone: Phase): Figure[] {
  const { producer, peakBytes } = measured
  return [
    {
      case: `producer p99 ${when}`,
      unit: 'ms',
      value: p99Of(measured),
      ...(measured !== alone && { ratio: p99Of(measured) / p99Of(alone) }),
      ...latencies(producer.latency),
      errors: producer.errors,
    },
    { case: `peak memory ${when}`, unit: 'MiB', value: peakBytes / MIB },
  ]
}
