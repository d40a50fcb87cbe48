// Runs small clients with the SDK, in this process.

import { randomBytes } from 'node:crypto'
import { type ClientOptions, EastGuard } from '../../src/index.ts'
import { pause } from '../../test/support/time.ts'
import { latencyHistogram, recordSince } from '../open-loop.ts'
import { processorUse } from '../process.ts'
import type { ClientPlan, RunningClients } from './types.ts'

/** Half of each value is taken from here, so that lz4 halves it. */
const NOISE = randomBytes(16 * 1024 * 1024)

export function sdkClients(options: ClientOptions, plans: readonly ClientPlan[]): RunningClients {
  const acks = latencyHistogram()
  const deliveries = latencyHistogram()
  let isStopped = false

  function start(plan: ClientPlan): () => Promise<void> {
    const client = new EastGuard({ ...options, clientName: plan.name })
    const producer = client.producer({ lingerMs: 0, codec: plan.lz4 ? 'lz4' : 'none' })
    const send = async (dueMs: number): Promise<void> => {
      const topic = plan.writes[randomBelow(plan.writes.length)] as string
      const key = plan.keys === 0 ? null : `key-${randomBelow(plan.keys)}`
      await producer.send({ topic, key, value: valueAt(dueMs, plan.valueBytes) })
      recordSince(acks, dueMs)
    }
    const sendAtRandom = async (): Promise<void> => {
      for (let dueMs = performance.now(); !isStopped; ) {
        void send(dueMs)
        dueMs -= (1000 * Math.log(1 - Math.random())) / plan.perSecond
        if (dueMs > performance.now()) await pause(Math.ceil(dueMs - performance.now()))
      }
    }
    const sendInTurn = async (): Promise<void> => {
      while (!isStopped) await send(performance.now())
    }
    const consume = async (): Promise<void> => {
      for await (const { value } of client.consumer({ group: plan.name, topics: plan.reads })) {
        if (value !== null) recordSince(deliveries, dueMsOf(value))
      }
    }
    const senders = Array.from({ length: plan.callers }, sendInTurn)
    if (plan.perSecond > 0) senders.push(sendAtRandom())
    if (plan.reads.length > 0) void consume()
    return async () => {
      await Promise.all(senders)
      await client.close()
    }
  }

  const stops = plans.map(start)
  return {
    async sample(seconds) {
      acks.reset()
      deliveries.reset()
      await pause(seconds * 1000)
      return {
        records: acks.totalCount,
        p50Ms: acks.getValueAtPercentile(50) / 1000,
        p99Ms: acks.getValueAtPercentile(99) / 1000,
        delivered: deliveries.totalCount,
        deliveryP99Ms: deliveries.getValueAtPercentile(99) / 1000,
      }
    },
    async stop() {
      isStopped = true
      await Promise.all(stops.map((stop) => stop()))
    },
    get cpuSeconds() {
      return processorUse(process.pid).seconds
    },
  }
}

function randomBelow(count: number): number {
  return Math.floor(Math.random() * count)
}

/** The value starts with the time at which the record was due. */
function valueAt(dueMs: number, bytes: number): Buffer {
  const value = Buffer.allocUnsafe(bytes).fill(0)
  const from = randomBelow(NOISE.length - bytes)
  NOISE.copy(value, 0, from, from + bytes / 2)
  value.writeDoubleBE(dueMs)
  return value
}

function dueMsOf({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset).getFloat64(0)
}
