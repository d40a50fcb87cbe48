// Calls the C library for what Node has no function for.

import { createRequire } from 'node:module'

type IntFunction = (...args: number[]) => number

interface Ffi {
  dlopen(
    path: null,
    definitions: Record<string, { arguments: string[]; return: string }>,
  ): { functions: Record<string, IntFunction> }
}

/** A function from `count` ints to an int. Undefined before Node 26.9, or if the library lacks it. */
export function libcFunction(name: string, count: number): IntFunction | undefined {
  const emitWarning = process.emitWarning.bind(process)
  try {
    // Node warns that the module is experimental, in a line that is not in the log's format.
    process.emitWarning = () => {}
    const ffi = createRequire(import.meta.url)('node:ffi') as Ffi
    const signature = { arguments: Array<string>(count).fill('int32'), return: 'int32' }
    return ffi.dlopen(null, { [name]: signature }).functions[name]
  } catch {
    return undefined
  } finally {
    process.emitWarning = emitWarning
  }
}
