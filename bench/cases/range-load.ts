// range-load: the basis of the split defaults. One replicated range takes rising fixed rates. Each
// rate reports the latency, the leader's CPU and the longest latency during a split at that rate.

import { MIB } from '../../src/model/topic/policy.ts'
import { pause } from '../../test/support/time.ts'
import { openLoop } from '../open-loop.ts'
import { corePercentSince, processorUse } from '../process.ts'
import { replicasOf } from '../replicas.ts'
import { latencies, type Result } from '../report.ts'
import { type Measured, withBrokers } from '../workload.ts'

const RATES_MIB = [4, 8, 16, 32, 64]
const WARMUP_MIB = 16
const PARTITIONS = 16
const VALUE = new Uint8Array(1024)
/** 16 KiB, Kafka's default batch size. */
const BATCH_RECORDS = 16
const AFTERMATH_MS = 300

export function rangeLoad(dir: string, seconds: number): Promise<Result[]> {
  return withBrokers(dir, 3, async (measured) => {
    await atRate(measured, 'warmup', WARMUP_MIB, seconds)
    const results: Result[] = []
    for (const mib of RATES_MIB) results.push(...(await atRate(measured, `t${mib}`, mib, seconds)))
    return results
  })
}

async function atRate(
  measured: Measured,
  topic: string,
  mib: number,
  seconds: number,
): Promise<Result[]> {
  const admin = measured.client.admin()
  const policy = { partitions: PARTITIONS, replicationFactor: 3, splitBytesPerSecond: -1 }
  await admin.createTopic(topic, { policy })
  await using producer = measured.client.producer()
  const load = (until: Promise<unknown>): ReturnType<typeof openLoop> =>
    openLoop((mib * MIB) / (BATCH_RECORDS * VALUE.length), until, (n) =>
      producer.sendBatch(
        Array.from({ length: BATCH_RECORDS }, () => ({
          topic,
          partition: n % PARTITIONS,
          value: VALUE,
        })),
      ),
    )
  await load(pause(AFTERMATH_MS))
  const [leader] = await replicasOf(measured, topic)
  const before = processorUse(leader?.child.pid)
  const steady = await load(pause(seconds * 1000))
  const value = corePercentSince(before)
  const splitting = admin.splitRange(topic, 0).then(() => pause(AFTERMATH_MS))
  const split = await load(splitting)
  await splitting
  await admin.deleteTopic(topic)
  const name = 'range-load'
  return [
    {
      name,
      case: `${mib} MiB/s: the leader`,
      unit: '% of a core',
      value,
      ...latencies(steady.latency),
      errors: steady.errors,
    },
    {
      name,
      case: `${mib} MiB/s: pause of a split`,
      unit: 'ms',
      value: split.latency.maxValue / 1000,
      errors: split.errors,
    },
  ]
}
