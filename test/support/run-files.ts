// Runs the test files in its arguments one after another. They share the loaded modules and the
// optimised code, which take most of a short file's time.

import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { compiled, END_OF_FILE } from './test-files.ts'
import { secondsSince } from './time.ts'

for (const name of process.argv.slice(2)) {
  const began = performance.now()
  await import(pathToFileURL(compiled(name)).href)
  // Tests run in the order of their declaration, so this one follows those of the file.
  await test(`${END_OF_FILE} ${name}`, (t) => t.diagnostic(`took ${secondsSince(began)} s`))
}
