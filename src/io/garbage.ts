// Starts garbage collections for large buffers, which come while hardly any JavaScript runs. V8 sees
// no reason to collect its young generation then, and marks the whole heap for every 64 MiB instead.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Long enough for a response to be sent, so that its buffers die young, and twice this is below 64 MiB. */
const READ_BYTES_PER_COLLECTION = 28 * 1024 * 1024

type Collect = (options?: { readonly type: 'minor' }) => void

let collector: Collect | undefined
let isCollectingReads = false
let readBytes = 0

export function collectGarbage(generations: 'young' | 'all'): void {
  if (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('gc') as Collect
  }
  if (generations === 'young') collector({ type: 'minor' })
  else collector()
}

/** For a process that runs only a broker. */
export function collectReadBuffers(): void {
  isCollectingReads = true
}

/** Each read of a segment file has a new buffer. */
export function onFileRead(bytes: number): void {
  if (!isCollectingReads || (readBytes += bytes) < READ_BYTES_PER_COLLECTION) return
  readBytes = 0
  collectGarbage('young')
}
