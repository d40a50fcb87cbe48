// Samples what the brokers do during a procedure, including those that start or stop meanwhile.

import { metricsOf } from '../../test/support/broker-process.ts'
import { CA } from '../../test/support/deployment.ts'
import type { LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { diskBytes, processorUse } from '../process.ts'

const SAMPLE_MS = 1000
const COUNTERS = ['cpuSeconds', 'writtenBytes', 'copiedBytes', 'digestedBytes'] as const

type Counters = Record<(typeof COUNTERS)[number], number>

/** Summed over the brokers, since the start of the procedure. */
export interface Sample extends Readonly<Counters> {
  readonly seconds: number
}

/** The first sample is from before `work`, and the last from after it. */
export async function sampled(
  cluster: LocalCluster,
  work: () => Promise<unknown>,
): Promise<readonly Sample[]> {
  const byProcess = new Map<number, Counters>()
  const totals: Counters = { cpuSeconds: 0, writtenBytes: 0, copiedBytes: 0, digestedBytes: 0 }
  const update = async (broker: LocalBroker): Promise<void> => {
    const pid = broker.process?.child.pid
    // A broker that is starting or stopping keeps its last values.
    const now = await countersOf(broker, pid).catch(() => undefined)
    if (pid === undefined || now === undefined) return
    for (const name of COUNTERS) totals[name] += now[name] - (byProcess.get(pid)?.[name] ?? 0)
    byProcess.set(pid, now)
  }
  await Promise.all(cluster.brokers.map(update))
  for (const name of COUNTERS) totals[name] = 0
  const samples = [{ seconds: 0, ...totals }]
  const beganMs = performance.now()
  const done = work().then(() => true)
  done.catch(() => {})
  for (let isDone = false; !isDone; ) {
    isDone = await Promise.race([done, pause(SAMPLE_MS).then(() => false)])
    await Promise.all(cluster.brokers.map(update))
    samples.push({ seconds: (performance.now() - beganMs) / 1000, ...totals })
  }
  return samples
}

async function countersOf(broker: LocalBroker, pid: number | undefined): Promise<Counters> {
  const metrics = await metricsOf(broker.place.host, broker.httpPort, CA)
  const background = (kind: string): number => {
    const line = new RegExp(`^eastguard_background_bytes_total\\{kind="${kind}"\\} (.*)$`, 'm')
    const value = line.exec(metrics)?.[1]
    if (value === undefined) throw new Error(`${broker.name} does not report its ${kind} bytes`)
    return Number(value)
  }
  return {
    cpuSeconds: processorUse(pid).seconds,
    writtenBytes: diskBytes(pid, 'write'),
    copiedBytes: background('repair'),
    digestedBytes: background('digest'),
  }
}
