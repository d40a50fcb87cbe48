// Garbage collector tuning. V8 starts a full collection when heap and buffers have grown past a
// threshold, which is only 8 MiB for a small heap. A broker has a small heap and a stream of large
// buffers, so by default it would mark its whole heap for every few MB received.
//
// This raises the growth factor to 4, the largest that V8 would choose itself. As the heap grows,
// the factor falls, so that garbage takes only a share of memory_bytes.
//
// Buffers that outlive the young generation also start a full collection for every 64 MiB, which
// took a third of the CPU of a backup. On Node 26, they count towards the heap's threshold instead.
//
// Node 26 lets the young generation grow to 64 MiB, and keeps freed pages for 8 s. A small broker
// has no room for these, or for dead buffers, beside its largest requests, so it spends CPU instead.
//
// V8's memory reducer also collects every few minutes under load, and discards most optimised code.
// It can only be turned off on Node's command line, which scripts/bundle.mjs arranges.

import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { returnFreedBuffers } from '../../app/broker/malloc.ts'
import { SMALL_BELOW_BYTES } from '../../app/config/memory.ts'
import { MIB } from '../../model/topic/policy.ts'

const FLAG = '--heap-growing-percent'
const PERCENT_MAX = 300
const PERCENT_STEP = 25
const GARBAGE_SHARE = 1 / 8
/** With this factor, a gigabyte of live buffers adds less garbage than V8's own 64 MiB. */
const BUFFER_FLAGS = [
  '--external-memory-accounted-in-global-limit',
  '--external-memory-max-growing-factor=1.05',
]
const SMALL_FLAGS = ['--no-large-page-pool', '--no-concurrent-array-buffer-sweeping']
/** The young generation grows by doubling, so it ends at up to twice this size. */
const SMALL_YOUNG_BYTES = 16 * MIB

function limitYoungGeneration(): void {
  let current = 2
  new PerformanceObserver(() => {
    const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
    const factor = (young?.space_size ?? 0) > SMALL_YOUNG_BYTES ? 1 : 2
    if (factor !== current) setFlagsFromString(`--semi-space-growth-factor=${factor}`)
    current = factor
  }).observe({ entryTypes: ['gc'] })
}

function growingPercent(heapBytes: number, memoryBytes: number): number {
  const steps = Math.floor((100 * GARBAGE_SHARE * memoryBytes) / heapBytes / PERCENT_STEP)
  return Math.min(PERCENT_MAX, PERCENT_STEP * Math.max(1, steps))
}

/** Sets the factor unless a Node flag already does. V8 reads it at every full collection. */
export function tuneHeap(nodeFlags: readonly string[], memoryBytes: number): void {
  const hasOwn = nodeFlags.some((flag) => flag.includes('external-memory'))
  const isSmall = memoryBytes < SMALL_BELOW_BYTES
  if (!hasOwn && process.versions.node.startsWith('26.'))
    for (const flag of isSmall ? SMALL_FLAGS : BUFFER_FLAGS) setFlagsFromString(flag)
  if (isSmall) {
    limitYoungGeneration()
    returnFreedBuffers()
  }
  if (nodeFlags.some((flag) => flag.startsWith(FLAG))) return
  let current = 0
  const update = (): void => {
    const percent = growingPercent(getHeapStatistics().used_heap_size, memoryBytes)
    if (percent !== current) setFlagsFromString(`${FLAG}=${percent}`)
    current = percent
  }
  update()
  new PerformanceObserver(update).observe({ entryTypes: ['gc'] })
}
