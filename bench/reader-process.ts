// Runs the minimal consumer in a child process, so that its CPU use does not affect measured
// latencies. The child takes its options as a JSON argument and reports bytes and milliseconds.

import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { RawReader, type ReaderOptions } from './reader.ts'

export interface Reading {
  readonly bytes: number
  readonly ms: number
}

export function readInProcess(options: ReaderOptions): Promise<Reading> {
  return new Promise((resolve, reject) => {
    const child = fork(fileURLToPath(import.meta.url), [JSON.stringify(options)])
    child.once('message', (reading) => resolve(reading as Reading))
    child.once('error', reject)
    child.once('exit', (code) => reject(new Error(`the reader ended with ${code}`)))
  })
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const began = performance.now()
  const reader = new RawReader({
    ...(JSON.parse(process.argv[2] as string) as ReaderOptions),
    onError(code) {
      throw new Error(`the broker answered ${code}`)
    },
  })
  await reader.done
  process.send?.({ bytes: reader.bytes, ms: performance.now() - began })
  process.disconnect()
}
