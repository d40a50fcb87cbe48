// The memory that one kind of request needs. Every operation of every listener declares one.

import { EastGuardError } from '../../base/errors.ts'
import type { MemoryLimits } from '../../model/memory-limits.ts'
import type { BuildKind } from './client-memory.ts'

/** Promises, timers and closures of a request in flight. */
const REQUEST_OVERHEAD_BYTES = 4096

export interface RequestCost {
  /** Per item of the request: its objects, the work on it and its part of the response. */
  readonly itemBytes: number
  /** Set if the request may wait for an event, which can take minutes. */
  readonly isPoll?: true
  /** Set if the size of the response depends on the broker's state and not on the request. */
  readonly build?: BuildKind
}

/** `otherBytes` covers what is not counted as items, such as text. */
export function decodedBytes(cost: RequestCost, items: number, otherBytes: number): number {
  return REQUEST_OVERHEAD_BYTES + items * cost.itemBytes + otherBytes
}

export function checkDecodedBytes(limits: MemoryLimits, name: string, bytes: number): void {
  if (bytes <= limits.decodedRequestBytes) return
  const mib = (count: number): number => Math.ceil(count / 2 ** 20)
  const message = `the ${name} request needs ${mib(bytes)} MiB of memory, and the limit is ${mib(limits.decodedRequestBytes)} MiB`
  throw new EastGuardError('FRAME_TOO_LARGE', message, {
    hint: 'split the request, or raise memory_bytes if it is below 2GiB',
  })
}
