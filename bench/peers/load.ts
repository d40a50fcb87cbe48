// Load generators for the peer comparison, and the cost of a load. A failed send ends the run.

import { readFileSync } from 'node:fs'
import type { Histogram } from 'hdr-histogram-js'
import { pause } from '../../test/support/time.ts'
import { latencyHistogram, openLoop, recordSince } from '../open-loop.ts'
import type { Servers } from './servers.ts'
import type { Figures } from './types.ts'

type Send = (n: number) => Promise<unknown>

interface Load {
  readonly sent: number
  readonly latency?: Histogram
}

export async function metered(servers: Servers, load: () => Promise<Load>): Promise<Figures> {
  const { cpuSeconds, writeCalls } = servers
  const [beganMs, client, machine] = [performance.now(), process.cpuUsage(), machineBusySeconds()]
  const { sent, latency } = await load()
  const { user, system } = process.cpuUsage(client)
  const seconds = (performance.now() - beganMs) / 1000
  const used = servers.cpuSeconds - cpuSeconds
  return {
    'records/s': sent / seconds,
    ...(latency && {
      'ms p50': latency.getValueAtPercentile(50) / 1000,
      'ms p99': latency.getValueAtPercentile(99) / 1000,
    }),
    'server µs/record': (used * 1e6) / sent,
    'client µs/record': (user + system) / sent,
    'server writes/record': (servers.writeCalls - writeCalls) / sent,
    'other cores busy':
      Math.max(0, machineBusySeconds() - machine - used - (user + system) / 1e6) / seconds,
  }
}

/** Each caller awaits one send after another. */
export async function closedLoop(
  callers: number,
  seconds: number,
  send: Send,
  recordsMax: number = Infinity,
): Promise<Load> {
  const latency = latencyHistogram()
  const endMs = performance.now() + seconds * 1000
  let sent = 0
  const caller = async (): Promise<void> => {
    for (let now = performance.now(); now < endMs && sent < recordsMax; now = performance.now()) {
      await send(sent++)
      recordSince(latency, now)
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return { sent, latency }
}

export async function fixedRate(perSecond: number, seconds: number, send: Send): Promise<Load> {
  const result = await openLoop(perSecond, pause(seconds * 1000), send)
  if (result.errors > 0) throw new Error(`${result.errors} of ${result.sent} sends failed`)
  return result
}

function machineBusySeconds(): number {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9)
  // user, nice, system, irq, softirq and steal, in hundredths of a second
  return [1, 2, 3, 6, 7, 8].reduce((sum, i) => sum + Number(fields[i]), 0) / 100
}
