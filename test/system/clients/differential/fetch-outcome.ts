// What `fetch-limits.ts` compares, and the ways in which EastGuard may differ.

export interface FetchLimits {
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly maxBytes: number
  readonly partitionMaxBytes: number
}

const PERIODS = ['at once', 'on arrival', 'at the deadline'] as const

export interface FetchOutcome {
  readonly returns: (typeof PERIODS)[number]
  readonly partitions: readonly { errorCode: number; batches: number; bytes: number }[]
}

/** The size of every batch but a transaction's. */
export const BATCH_BYTES = 10_000

export interface FetchComparison {
  readonly limits: FetchLimits
  readonly kafka: FetchOutcome
  readonly eastguard: FetchOutcome
}

/** Both return in the same period, and EastGuard has more whole batches within the response's limit. */
export function holdsMore(comparison: FetchComparison): boolean {
  return comparison.kafka.returns === comparison.eastguard.returns && holdsNoLess(comparison)
}

/** The batches exceed the partition's limit, and EastGuard returns once it has enough or is full. */
export function countsLargeBatchesWhole(comparison: FetchComparison): boolean {
  const { limits, kafka, eastguard } = comparison
  const bytes = bytesOf(eastguard)
  return (
    limits.partitionMaxBytes < BATCH_BYTES &&
    PERIODS.indexOf(eastguard.returns) < PERIODS.indexOf(kafka.returns) &&
    (bytes >= limits.minBytes || bytes + BATCH_BYTES > limits.maxBytes) &&
    holdsNoLess(comparison)
  )
}

function holdsNoLess({ limits, kafka, eastguard }: FetchComparison): boolean {
  return (
    bytesOf(eastguard) <= Math.max(limits.maxBytes, BATCH_BYTES) &&
    kafka.partitions.every((expected, at) => {
      const actual = eastguard.partitions[at]
      if (actual?.errorCode !== expected.errorCode || actual.bytes < expected.bytes) return false
      return actual.bytes <= Math.max(limits.partitionMaxBytes, BATCH_BYTES)
    })
  )
}

function bytesOf({ partitions }: FetchOutcome): number {
  return partitions.reduce((sum, { bytes }) => sum + bytes, 0)
}
