// The steady load of small services. Each writes to one topic, and reads another in its own group.

import { randomBytes } from 'node:crypto'
import { EastGuard } from '../../src/index.ts'
import { SERVICE } from '../../test/support/deployment.ts'
import { pause } from '../../test/support/time.ts'
import { type OpenLoopResult, openLoop } from '../open-loop.ts'
import { latencies } from '../report.ts'
import type { Figure, History } from './history.ts'
import { VALUE_BYTES } from './writer.ts'

const SERVICES = 80
const TOPICS = 40
const PARTITIONS = 10
const RECORDS_PER_SECOND = 500
const BASELINE_MS = 5000

/**
 * Returns the figures of `work`, and the writers' latency before and during it. `prepare` runs under
 * the load, but is not measured.
 */
export async function underLoad(
  { cluster, options }: History,
  work: () => Promise<Figure[]>,
  prepare: () => Promise<unknown> = async () => {},
): Promise<Figure[]> {
  await using operator = cluster.connect()
  const topics = Array.from({ length: TOPICS }, (_, i) => topicOf(i))
  const policy = { partitions: PARTITIONS }
  await Promise.all(topics.map((topic) => operator.admin().createTopic(topic, { policy })))
  const services: Service[] = []
  const load = async (until: Promise<unknown>): Promise<OpenLoopResult> => {
    const send = (n: number): Promise<unknown> => (services[n % SERVICES] as Service).send(n)
    const result = await openLoop(RECORDS_PER_SECOND, until, send)
    await until
    return result
  }
  try {
    for (let i = 0; i < SERVICES; i++) {
      const service = startService(cluster.seeds, i)
      services.push(service)
      await service.send(i)
    }
    await load(pause(options.warmup * 1000))
    const before = writers('before', await load(pause(BASELINE_MS)))
    await load(prepare())
    const figures = work()
    const during = writers('meanwhile', await load(figures))
    return [...(await figures), before, { ratio: during.value / before.value, ...during }]
  } finally {
    await Promise.all(services.map((service) => service.stop()))
    await Promise.all(topics.map((topic) => operator.admin().deleteTopic(topic)))
  }
}

interface Service {
  send(n: number): Promise<unknown>
  stop(): Promise<unknown>
}

function topicOf(service: number): string {
  return `events-${service % TOPICS}`
}

function startService(seeds: readonly string[], index: number): Service {
  const name = `service-${index}`
  const client = new EastGuard({ ...SERVICE, seeds, clientName: name })
  const producer = client.producer({ lingerMs: 0, codec: 'none' })
  const value = randomBytes(VALUE_BYTES)
  const consume = async (): Promise<void> => {
    for await (const _ of client.consumer({ group: name, topics: [topicOf(index + 1)] }));
  }
  const consumed = consume()
  return {
    send: (n) => producer.send({ topic: topicOf(index), key: `key-${n}`, value }),
    stop: () => Promise.all([client.close(), consumed]),
  }
}

function writers(when: string, { latency, errors }: OpenLoopResult): Figure {
  const value = latency.getValueAtPercentile(99) / 1000
  return { case: `writers' p99 ${when}`, unit: 'ms', value, errors, ...latencies(latency) }
}
