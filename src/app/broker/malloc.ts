// Makes glibc's malloc return large buffers to the system when they are freed.
//
// By default it does so only at first. Once it has freed a large buffer, it takes all smaller ones
// from its heaps, which cannot shrink below their last used byte. Over 100 MiB then stay resident.

import { libcFunction } from '../../io/libc.ts'

/** From glibc's malloc.h. */
const M_MMAP_THRESHOLD = -3
/** glibc's initial value. Setting it turns the automatic increase off. */
const THRESHOLD_BYTES = 128 * 1024

/** Each large buffer then costs page faults. Does nothing without glibc, or before Node 26.9. */
export function returnFreedBuffers(): void {
  libcFunction('mallopt', 2)?.(M_MMAP_THRESHOLD, THRESHOLD_BYTES)
}
