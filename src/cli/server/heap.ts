// Garbage collector tuning. V8 starts a full collection when heap and buffers have grown past a
// threshold, which is only 8 MiB for a small heap. A broker has a small heap and a stream of large
// buffers, so by default it would mark its whole heap for every few MB received.
//
// This fixes the growth factor at 4, the largest that V8 would choose itself. A higher factor means
// fewer collections but more memory held by dead buffers.
//
// V8's memory reducer also collects every few minutes under load, and discards most optimised code.
// It can only be turned off on Node's command line, which scripts/bundle.mjs arranges.

import { setFlagsFromString } from 'node:v8'

const FLAG = '--heap-growing-percent'
const GROWING_PERCENT = 300

/** Sets the factor unless a Node flag already does. V8 reads it at every collection. */
export function growHeapFreely(nodeFlags: readonly string[]): void {
  if (nodeFlags.some((flag) => flag.startsWith(FLAG))) return
  setFlagsFromString(`${FLAG}=${GROWING_PERCENT}`)
}
