// Starts garbage collections for large buffers, which come while hardly any JavaScript runs. V8 sees
// no reason to collect its young generation then, and marks the whole heap for every 64 MiB instead.
// Its thresholds also allow over 100 MiB of garbage, for which a small broker may have no room.

import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { observeAllocations } from '../base/slab.ts'
import { residentBytes } from './resident-size.ts'

/** Long enough for a response to be sent, so that its buffers die young, and twice this is below 64 MiB. */
const BYTES_PER_COLLECTION = 28 * 1024 * 1024
/** With a larger heap, the pause of a full collection could cost a lease. */
const HEAP_BYTES_MAX = 192 * 1024 * 1024
/** For one large request or decompressed batch, and its garbage. */
const ROOM_BYTES = 136 * 1024 * 1024
/** The garbage that a process keeps while it lacks that room. */
const GARBAGE_BYTES_MAX = 24 * 1024 * 1024
/** After a pause to free memory, the process works for this many times as long. */
const WORK_PER_PAUSE = 4
const MINOR = { type: 'minor' } as const
/** Collects twice, shrinks the heap, and returns its free pages to the system. */
const LAST_RESORT = { type: 'major', flavor: 'last-resort' } as const
/** Node 20 takes those options for a minor collection. */
const HAS_LAST_RESORT = Number.parseInt(process.versions.node, 10) >= 22

type Collect = (options?: typeof MINOR | typeof LAST_RESORT) => void

let collector: Collect | undefined
let isCollecting = false
let allocatedBytes = 0
let residentBytesMax = Infinity
let nextPauseMs = 0

/** Does nothing if V8 no longer exposes its collector, which then keeps its own schedule. */
export function collectGarbage(generations: 'young' | 'all'): void {
  if (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = (runInNewContext('globalThis.gc') as Collect | undefined) ?? (() => {})
  }
  if (generations === 'young') collector(MINOR)
  else if (shouldFreeMemory()) freeMemory(collector)
  else collector()
}

function freeMemory(collect: Collect): void {
  const startMs = performance.now()
  if (HAS_LAST_RESORT && 2 * getHeapStatistics().used_heap_size < HEAP_BYTES_MAX)
    collect(LAST_RESORT)
  else collect()
  const endMs = performance.now()
  nextPauseMs = endMs + WORK_PER_PAUSE * (endMs - startMs)
}

export function canPauseForCollection(): boolean {
  return getHeapStatistics().used_heap_size < HEAP_BYTES_MAX
}

/** Whether the process may be near the limit of `limitGarbage`, and can pause again. */
export function shouldFreeMemory(): boolean {
  if (residentBytesMax === Infinity || performance.now() < nextPauseMs) return false
  return (residentBytes() ?? Infinity) > residentBytesMax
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

/** The buffers and the heap, without its new small objects. */
function keptBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics()
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
  return used_heap_size + external_memory - (young?.space_used_size ?? 0)
}

/**
 * For a process that runs only a broker. More kinds of buffers count towards a young collection, and
 * near `memoryBytes` the process pauses for full ones.
 */
export function limitGarbage(memoryBytes: number): void {
  residentBytesMax = memoryBytes - ROOM_BYTES
  observeAllocations(onBufferAllocated)
  let leastBytes = Infinity
  new PerformanceObserver(() => {
    const bytes = keptBytes()
    leastBytes = Math.min(leastBytes, bytes)
    if (bytes - leastBytes < GARBAGE_BYTES_MAX) return
    if (!shouldFreeMemory() || !canPauseForCollection()) return
    collectGarbage('all')
    leastBytes = keptBytes()
  }).observe({ entryTypes: ['gc'] })
}
