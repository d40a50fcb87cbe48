// V8 is tuned for a program with a few hot paths and processors to spare. Simulations are much code that is all a little warm, throw
// much away, and keep all processors busy. Brokers in processes of their own run without any of this.

import { setFlagsFromString } from 'node:v8'

/** For the whole process, and the workers that it starts. */
export function tuneForSimulations(): void {
  // Inlined as deeply as usual, compiling takes a fifth of a run.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=200')
  setFlagsFromString('--max-valid-polymorphic-map-count=10')
  setFlagsFromString('--heap-growing-percent=300')
  setFlagsFromString('--no-parallel-scavenge')
}
