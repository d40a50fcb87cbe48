// Collects garbage between large decompressions. They allocate hundreds of MiB a second while hardly
// any JavaScript runs, so V8's incremental collector falls behind by several outputs.

import { SMALL_OUTPUT_BYTES } from '../../base/compression/budget.ts'
import { exceedsLimit } from '../../base/compression/refusal.ts'
import type { Compute } from '../../ports/compute.ts'
import {
  canPauseForCollection,
  collectGarbage,
  onBufferAllocated,
  shouldFreeMemory,
} from '../garbage.ts'

const GARBAGE_BYTES_MAX = 32 * 1024 * 1024

/** For a process that runs only a broker. */
export function collectingCompute(compute: Compute): Compute {
  let garbageBytes = 0
  return {
    load: (codec) => compute.load(codec),
    compress: (codec, bytes) => compute.compress(codec, bytes),
    async decompress(codec, bytes, maxBytes) {
      if (maxBytes <= SMALL_OUTPUT_BYTES) {
        const output = await compute.decompress(codec, bytes, maxBytes)
        onBufferAllocated(output.length)
        return output
      }
      if ((garbageBytes > GARBAGE_BYTES_MAX || shouldFreeMemory()) && canPauseForCollection()) {
        garbageBytes = 0
        // The caller's frame may still refer to the previous output in this turn.
        await new Promise(setImmediate)
        collectGarbage('all')
      }
      try {
        const output = await compute.decompress(codec, bytes, maxBytes)
        garbageBytes += output.length
        return output
      } catch (error) {
        garbageBytes += exceedsLimit(error) ? maxBytes : SMALL_OUTPUT_BYTES
        throw error
      }
    },
  }
}
