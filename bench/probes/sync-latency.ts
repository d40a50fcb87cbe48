// Times a small synced write every 20 ms beside a benchmark, to tell disk stalls from broker
// stalls. It runs in a worker thread, so a busy event loop does not count as disk time.

import { once } from 'node:events'
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import type { Histogram } from 'hdr-histogram-js'
import { latencyHistogram } from '../open-loop.ts'

const INTERVAL_MS = 20

/** Starts the probe. The returned function stops it and yields its latencies in microseconds. */
export async function probeSyncLatency(dir: string): Promise<() => Promise<Histogram>> {
  const worker = new Worker(new URL(import.meta.url), { workerData: dir })
  await once(worker, 'message')
  worker.unref()
  return async () => {
    worker.postMessage('stop')
    const [samples] = (await once(worker, 'message')) as [number[]]
    const latency = latencyHistogram()
    // Also counts the samples that a stall prevented.
    for (const micros of samples)
      latency.recordValueWithExpectedInterval(micros, INTERVAL_MS * 1000)
    return latency
  }
}

if (parentPort !== null) {
  const path = join(workerData as string, `sync-probe-${process.pid}`)
  const fd = openSync(path, 'wx')
  rmSync(path)
  const block = Buffer.alloc(4096)
  const sample = (): number => {
    const beganMs = performance.now()
    writeSync(fd, block, 0, block.length, 0)
    fdatasyncSync(fd)
    return Math.ceil((performance.now() - beganMs) * 1000)
  }
  // The first write allocates the block.
  sample()
  const samples: number[] = []
  const timer = setInterval(() => samples.push(sample()), INTERVAL_MS)
  parentPort.postMessage('started')
  parentPort.once('message', () => {
    clearInterval(timer)
    closeSync(fd)
    parentPort?.postMessage(samples)
  })
}
