// compaction: time, memory and disk use when each key was written ten times, and the latency of a
// producer on another topic before and during the job. Runs shorter than 5 s use a tenth of the data.

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { EastGuard } from '../../src/index.ts'
import { MIB } from '../../src/model/topic/policy.ts'
import { type LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { openLoop } from '../open-loop.ts'
import { residentBytes } from '../process.ts'
import { latencies, type Result } from '../report.ts'

const TOPIC = 'changelog'
const PROBE = 'probe'
const KEY_BYTES = 16
const VALUE = new Uint8Array(100)
const WRITES_PER_KEY = 10
const CHUNK = 20_000
const PER_SECOND = 500

export async function compaction(dir: string, seconds: number): Promise<Result[]> {
  const results: Result[] = []
  for (const records of seconds < 5 ? [1e5, 1e6] : [1e6, 1e7]) {
    // The long check interval keeps background jobs out of the measurement.
    const flags = ['--log-level=warn', '--retention-check-ms=1h']
    const cluster = await LocalCluster.form({ parent: dir, brokers: 1, flags })
    try {
      await using client = new EastGuard({ seeds: cluster.seeds })
      await load(client, records)
      results.push(...(await measure(client, cluster.brokers[0] as LocalBroker, records, seconds)))
    } finally {
      await cluster.close()
    }
  }
  return results
}

async function load(client: EastGuard, records: number): Promise<void> {
  await client.admin().createTopic(PROBE, { policy: { partitions: 1 } })
  await client.admin().createTopic(TOPIC, {
    policy: { partitions: 8, cleanupPolicy: 'compact', splitBytesPerSecond: -1 },
  })
  await using producer = client.producer()
  const keyOf = (n: number): string =>
    String(n % (records / WRITES_PER_KEY)).padStart(KEY_BYTES, '0')
  for (let sent = 0; sent < records; sent += CHUNK) {
    await producer.sendBatch(
      Array.from({ length: CHUNK }, (_, i) => ({
        topic: TOPIC,
        key: keyOf(sent + i),
        value: VALUE,
      })),
    )
  }
}

async function measure(
  client: EastGuard,
  broker: LocalBroker,
  records: number,
  seconds: number,
): Promise<Result[]> {
  const row = (what: string, unit: string, value: number): Result => ({
    name: 'compaction',
    case: `${records / 1e6} M records: ${what}`,
    unit,
    value,
  })
  // Lingering would add to both latencies and hide the difference.
  const producer = client.producer({ lingerMs: 0 })
  const probe = async (what: string, until: Promise<unknown>): Promise<Result> => {
    const { latency, errors } = await openLoop(PER_SECOND, until, async () => {
      await producer.send({ topic: PROBE, value: VALUE })
    })
    return { ...row(what, 'acks', latency.totalCount), ...latencies(latency), errors }
  }
  await probe('warm-up', pause(seconds * 500))
  const before = await probe('producer before', pause(seconds * 1000))
  const pid = broker.process?.child.pid
  const resident = residentBytes(pid)
  let peak = resident
  const onProgress = (): void => {
    peak = Math.max(peak, residentBytes(pid))
  }
  const startMs = performance.now()
  const compacting = client.admin().compactTopic(TOPIC, { onProgress })
  const during = await probe('producer during', compacting)
  await compacting
  const tookMs = performance.now() - startMs
  const keys = records / WRITES_PER_KEY
  await using table = client.table(TOPIC)
  await table.ready
  return [
    { ...row('time', 'ms', tookMs), lost: keys - table.size },
    row('growth of resident memory', 'MiB', (peak - resident) / MIB),
    row(
      'files against live data',
      '%',
      (100 * (await topicBytes(broker))) / (keys * (KEY_BYTES + VALUE.length)),
    ),
    before,
    during,
  ]
}

async function topicBytes({ dataDir }: LocalBroker): Promise<number> {
  const root = join(dataDir, 'topics')
  let bytes = 0
  for (const path of await readdir(root, { recursive: true })) {
    if (path.startsWith(TOPIC)) bytes += (await stat(join(root, path))).size
  }
  return bytes
}
