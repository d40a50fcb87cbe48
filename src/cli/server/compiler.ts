// Compiler tuning. A fail-over of many topics runs hundreds of functions a few thousand times each,
// and Node 20 would optimise them all: that takes as much CPU as the fail-over itself. With eight
// times the threshold, only code that stays hot is optimised. That slows the first minutes under
// load by a third, so it is done only in a cluster with many topics. Later versions of V8 do not
// have this flag.

import { setFlagsFromString } from 'node:v8'

const FLAG = '--interrupt-budget'
const BYTECODE_BYTES = 512 * 1024
const MANY_TOPICS = 500

/** Returns a listener for the number of topics. It does nothing if a Node flag sets the threshold. */
export function compilerTuner(
  nodeFlags: readonly string[],
  nodeVersion: string,
  setFlag: (flag: string) => void = setFlagsFromString,
): (topics: number) => void {
  let isDone = !nodeVersion.startsWith('20.') || nodeFlags.some((flag) => flag.startsWith(FLAG))
  return (topics) => {
    if (isDone || topics < MANY_TOPICS) return
    isDone = true
    setFlag(`${FLAG}=${BYTECODE_BYTES}`)
  }
}
