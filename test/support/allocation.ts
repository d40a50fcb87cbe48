// Measures the memory that a synchronous call takes.

/** A garbage collection during the call can only lower the result. */
export function bytesAllocatedBy(call: () => void): number {
  const used = (): number => {
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  }
  const before = used()
  call()
  return used() - before
}
