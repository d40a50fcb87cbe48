// Bounds the memory that a broker or a client spends on decompression. The size of the output is
// not known in advance, so a batch is first tried under a small limit, a few at a time. A batch
// that exceeds it is retried under the full limit, one at a time, and does not delay small ones.

import { PrioritySemaphore } from '../limits/priority-semaphore.ts'
import { exceedsLimit } from './refusal.ts'

export const DECOMPRESSED_BYTES_MAX: number = 256 * 1024 * 1024
export const SMALL_OUTPUT_BYTES: number = 8 * 1024 * 1024
/** The default size of Node's thread pool. */
const SMALL_CONCURRENCY = 4

/** For error messages. */
export function decompressionLimit(bytesMax: number = DECOMPRESSED_BYTES_MAX): string {
  return `the decompression limit of ${Math.floor(bytesMax / 2 ** 20)} MiB`
}

export class DecompressionBudget {
  readonly bytesMax: number
  private readonly small = new PrioritySemaphore(SMALL_CONCURRENCY)
  private readonly large = new PrioritySemaphore(1)

  constructor(bytesMax: number = DECOMPRESSED_BYTES_MAX) {
    this.bytesMax = bytesMax
  }

  /**
   * Calls `work` once or twice. It must decompress at most `maxBytes`, and its result must not keep
   * the output alive on a broker. Callers bound the queue.
   */
  async run<T>(work: (maxBytes: number) => Promise<T>): Promise<T> {
    try {
      return await this.small.run(() => work(SMALL_OUTPUT_BYTES))
    } catch (error) {
      if (!exceedsLimit(error)) throw error
      return await this.large.run(() => work(this.bytesMax))
    }
  }
}
