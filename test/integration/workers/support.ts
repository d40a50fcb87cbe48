// Processes that call `run` in virtual time.

import { sleep } from '../../../src/base/timing.ts'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { RunOptions } from '../../../src/client/run/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { LogLine } from '../../../src/sim/ports/log.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { hashes } from '../../support/access.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

export const HOUR_MS = 3_600_000

/** Runs on one broker that has the empty topic `t`. */
export function withPartitions(
  partitions: number,
  body: (c: Cluster) => Promise<void>,
): Promise<void> {
  const setup = unsecured(1)
  return simulate(setup, { diskLatencyMs: 2, deadlineMs: HOUR_MS }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions } })
    await body(c)
  })
}

export interface Worker {
  readonly process: SimProcess
  readonly consumer: GroupConsumer
  readonly logs: LogLine[]
  /** Resolves when `run` ends, with its error if it failed. */
  readonly ended: Promise<unknown>
}

export interface Own {
  /** Neither resolves once the process has ended. */
  sleep(ms: number): Promise<void>
  crash(): Promise<void>
}

/** By default in group 'g' on topic 't'. */
export function startWorker(
  c: Cluster,
  run: RunOptions | ((own: Own) => RunOptions),
  options: Partial<GroupConsumerOptions> = {},
  shared?: SimProcess,
): Worker {
  const logs: LogLine[] = []
  const process = shared ?? c.clientProcess(undefined, (line) => logs.push(line))
  const consumer = c
    .connect({}, { ...process.ports, hashes })
    .consumer({ group: 'g', topic: 't', ...options })
  const own: Own = {
    sleep: (ms) => sleep(process.ports.clock, ms),
    crash: () => {
      process.kill()
      return own.sleep(1)
    },
  }
  const running = consumer.run(typeof run === 'function' ? run(own) : run)
  return { process, consumer, logs, ended: running.catch((error: unknown) => error) }
}

export async function send(
  c: Cluster,
  count: number,
  keyOf: (n: number) => string | null,
  value: string = 'v',
): Promise<void> {
  await using producer = c.client.producer()
  for (let from = 0; from < count; from += 5000)
    await producer.sendBatch(
      Array.from({ length: Math.min(5000, count - from) }, (_, n) => ({
        topic: 't',
        key: keyOf(from + n),
        value,
      })),
    )
}

/** The finished records. It notes each that repeats or is out of order within its key. */
export class Finished {
  count = 0
  readonly wrong: string[] = []
  private readonly last = new Map<string, number>()

  readonly add = ({ partition, key, offset }: ConsumerRecord): void => {
    const name = `${partition} ${String(key ?? offset)}`
    if (offset <= (this.last.get(name) ?? -1)) this.wrong.push(`${name} at ${offset}`)
    this.last.set(name, offset)
    this.count++
  }
}
