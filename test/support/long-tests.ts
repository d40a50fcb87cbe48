// The tests that `make test` leaves to `make soak`, so that it ends within ten minutes. They run
// whenever `npm test` is given no `--short`.

import type { TestOptions } from 'node:test'

export const SHORT: boolean = process.env['EASTGUARD_SHORT'] === '1'

/** Marks one long test: `test('…', LONG, async () => {})`. */
export const LONG: TestOptions = SHORT ? { skip: 'long' } : {}

/** Files in which every test is long, or which share a long set-up. */
export const LONG_FILES: readonly string[] = []
