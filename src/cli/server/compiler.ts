// Compiler tuning for Node 20. Later versions of V8 have a faster compiler, and not this flag.
//
// At V8's default threshold, the first load makes hundreds of functions hot at once, and optimising
// them takes so much CPU that requests queue up. Three times the threshold spreads that work out.
// A fail-over of many topics runs as many functions a few thousand times each and then no more, so
// a cluster with many topics gets eight times the threshold, although that slows its warm-up.

import { setFlagsFromString } from 'node:v8'

const FLAG = '--interrupt-budget'
const BYTECODE_BYTES = { fewTopics: 192 * 1024, manyTopics: 512 * 1024 }
const MANY_TOPICS = 500

/** Returns a listener for the number of topics. It does nothing if a Node flag sets the threshold. */
export function compilerTuner(
  nodeFlags: readonly string[],
  nodeVersion: string,
  setFlag: (flag: string) => void = setFlagsFromString,
): (topics: number) => void {
  let isDone = !nodeVersion.startsWith('20.') || nodeFlags.some((flag) => flag.startsWith(FLAG))
  if (!isDone) setFlag(`${FLAG}=${BYTECODE_BYTES.fewTopics}`)
  return (topics) => {
    if (isDone || topics < MANY_TOPICS) return
    isDone = true
    setFlag(`${FLAG}=${BYTECODE_BYTES.manyTopics}`)
  }
}
