// Compiler tuning. A fail-over runs hundreds of functions a few thousand times each, and Node 20
// would optimise them all: that takes as much CPU as the fail-over itself. With four times the
// threshold, only code that stays hot is optimised, at the cost of a slower first few seconds under
// load. Later versions of V8 do not have this flag.

import { setFlagsFromString } from 'node:v8'

const FLAG = '--interrupt-budget'
const BYTECODE_BYTES = 512 * 1024

/** Sets the threshold unless a Node flag already does. */
export function tuneCompiler(nodeFlags: readonly string[], nodeVersion: string): void {
  if (!nodeVersion.startsWith('20.') || nodeFlags.some((flag) => flag.startsWith(FLAG))) return
  setFlagsFromString(`${FLAG}=${BYTECODE_BYTES}`)
}
