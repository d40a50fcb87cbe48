// Generates load in this process, with a system's Node client.

import { randomBytes } from 'node:crypto'
import type { Histogram } from 'hdr-histogram-js'
import { pause } from '../../test/support/time.ts'
import { latencyHistogram, openLoop, recordSince } from '../open-loop.ts'
import {
  KEYS,
  type Load,
  type LoadGenerator,
  type Records,
  type Send,
  type System,
} from './types.ts'

export function nodeGenerator(system: System): LoadGenerator {
  const { transaction } = system
  return {
    ...(transaction && { transactions: (...args) => runTransactions(transaction, ...args) }),

    async closedLoop(records, callers, seconds, recordsMax) {
      const send = sender(system, records)
      const latency = latencyHistogram()
      const endMs = performance.now() + seconds * 1000
      let sent = 0
      const caller = async (): Promise<void> => {
        let nowMs = performance.now()
        for (; nowMs < endMs && sent < recordsMax; nowMs = performance.now()) {
          await send(sent++)
          recordSince(latency, nowMs)
        }
      }
      await Promise.all(Array.from({ length: callers }, caller))
      return loadOf(sent, latency)
    },

    async fixedRate(records, perSecond, seconds) {
      const send = sender(system, records)
      const { sent, errors, latency } = await openLoop(perSecond, pause(seconds * 1000), send)
      if (errors > 0) throw new Error(`${errors} of ${sent} sends failed`)
      return loadOf(sent, latency)
    },

    async consume(topic, count) {
      await system.consume(topic, count)
      return { records: count }
    },

    get cpuSeconds() {
      const { user, system: kernel } = process.cpuUsage()
      return (user + kernel) / 1e6
    },
  }
}

async function runTransactions(
  transaction: NonNullable<System['transaction']>,
  records: Records,
  producers: number,
  seconds: number,
  size: number,
): Promise<Load> {
  const latency = latencyHistogram()
  const endMs = performance.now() + seconds * 1000
  let sent = 0
  const work = (send: Send): void => {
    const sendNumber = sender({ send }, records)
    for (let left = size; left > 0; left--) void sendNumber(sent++)
  }
  const producer = async (_: unknown, index: number): Promise<void> => {
    for (let nowMs = performance.now(); nowMs < endMs; nowMs = performance.now()) {
      await transaction(index, work)
      recordSince(latency, nowMs)
    }
  }
  await Promise.all(Array.from({ length: producers }, producer))
  return loadOf(sent, latency)
}

export function sender(
  system: Pick<System, 'send'>,
  records: Records,
): (n: number) => Promise<unknown> {
  const { topics, valueBytes, keyed } = records
  const value = randomBytes(valueBytes)
  return (n) =>
    system.send(
      topics[n % topics.length] as string,
      keyed ? `key-${(n * 7919) % KEYS}` : undefined,
      value,
    )
}

function loadOf(records: number, latency: Histogram): Load {
  return {
    records,
    p50Ms: latency.getValueAtPercentile(50) / 1000,
    p99Ms: latency.getValueAtPercentile(99) / 1000,
  }
}
