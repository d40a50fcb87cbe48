// Runs the test files in its arguments one after another. They share the loaded modules and the
// optimised code, which take most of a short file's time.

import asyncHooks, { type AsyncHook } from 'node:async_hooks'
import { pathToFileURL } from 'node:url'
import { compiled, END_OF_FILE } from './test-files.ts'
import { secondsSince } from './time.ts'

// node:test tracks every promise, which takes a fifth of a simulation's time, and has no option to
// stop that. Only `describe` needs it. Without it, an uncaught error ends the process.
let tracking: AsyncHook | undefined
const { createHook } = asyncHooks
asyncHooks.createHook = (callbacks) => {
  const hook = createHook(callbacks)
  tracking ??= hook
  return hook
}
const { test } = await import('node:test')

for (const name of process.argv.slice(2)) {
  const began = performance.now()
  tracking?.enable()
  await import(pathToFileURL(compiled(name)).href)
  tracking?.disable()
  // Tests run in the order of their declaration, so this one follows those of the file.
  await test(`${END_OF_FILE} ${name}`, (t) => t.diagnostic(`took ${secondsSince(began)} s`))
}
