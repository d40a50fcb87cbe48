// Keeps decompressions from taking all four threads of Node's pool, where the WAL's syncs would wait.

import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { Compute } from '../../ports/compute.ts'

const THREADS_MAX = 3

/** For a broker, whose decompression budget bounds the queue. */
export function limitedCompute(compute: Compute): Compute {
  const threads = new PrioritySemaphore(THREADS_MAX)
  return {
    load: (codec) => compute.load(codec),
    compress: (codec, bytes) => compute.compress(codec, bytes),
    decompress: (codec, bytes, maxBytes) =>
      threads.run(() => compute.decompress(codec, bytes, maxBytes)),
  }
}
