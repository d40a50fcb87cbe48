// Starts garbage collections for large buffers, which come while hardly any JavaScript runs. V8 sees
// no reason to collect its young generation then, and marks the whole heap for every 64 MiB instead.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Long enough for a response to be sent, so that its buffers die young, and twice this is below 64 MiB. */
const BYTES_PER_COLLECTION = 28 * 1024 * 1024

type Collect = (options?: { readonly type: 'minor' }) => void

let collector: Collect | undefined
let isCollecting = false
let allocatedBytes = 0

/** Does nothing if V8 no longer exposes its collector, which then keeps its own schedule. */
export function collectGarbage(generations: 'young' | 'all'): void {
  if (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = (runInNewContext('globalThis.gc') as Collect | undefined) ?? (() => {})
  }
  if (generations === 'young') collector({ type: 'minor' })
  else collector()
}

/** For a process that runs only a broker. */
export function collectBuffersYoung(): void {
  isCollecting = true
}

/** For the new buffer of a file read, a large request or a decompressed batch. */
export function onBufferAllocated(bytes: number): void {
  if (!isCollecting || (allocatedBytes += bytes) < BYTES_PER_COLLECTION) return
  allocatedBytes = 0
  collectGarbage('young')
}
