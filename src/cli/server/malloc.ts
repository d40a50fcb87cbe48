// Makes glibc's malloc return large buffers to the system when they are freed.
//
// By default it does so only at first. Once it has freed a large buffer, it takes all smaller ones
// from its heaps, which cannot shrink below their last used byte. Over 100 MiB then stay resident.

import { createRequire } from 'node:module'

/** From glibc's malloc.h. */
const M_MMAP_THRESHOLD = -3
/** glibc's initial value. Setting it turns the automatic increase off. */
const THRESHOLD_BYTES = 128 * 1024

interface Ffi {
  dlopen(
    path: string,
    definitions: Record<'mallopt', { arguments: string[]; return: string }>,
  ): { functions: { mallopt(parameter: number, value: number): number } }
}

/** Each large buffer then costs page faults. Does nothing without glibc, or before Node 26.9. */
export function returnFreedBuffers(): void {
  const emitWarning = process.emitWarning.bind(process)
  try {
    // Node warns that the module is experimental, in a line that is not in the log's format.
    process.emitWarning = () => {}
    const ffi = createRequire(import.meta.url)('node:ffi') as Ffi
    const mallopt = { arguments: ['int32', 'int32'], return: 'int32' }
    ffi.dlopen('libc.so.6', { mallopt }).functions.mallopt(M_MMAP_THRESHOLD, THRESHOLD_BYTES)
  } catch {
    // The allocator keeps its defaults.
  } finally {
    process.emitWarning = emitWarning
  }
}
