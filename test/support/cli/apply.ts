// Runs `apply` and `export` against a simulated cluster.

import assert from 'node:assert/strict'
import type { Readable } from 'node:stream'
// The commands load these on demand, which virtual time would not wait for.
import '../../../src/cli/apply/cluster-file.ts'
import '../../../src/cli/apply/exported-file.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { type Ran, runCli } from './simulated.ts'

export type Options = NonNullable<Parameters<typeof runCli>[2]>

export function apply(
  c: Cluster,
  file: string,
  flags: string = '',
  options: Options = {},
): Promise<Ran> {
  // This stream ends within microtasks, so it does not leave virtual time.
  const stdin = (async function* () {
    yield Buffer.from(file)
  })() as unknown as Readable
  return runCli(c, `apply -f - ${flags}`.trim(), { ...options, stdin })
}

export async function exported(
  c: Cluster,
  flags: string = '',
  options: Options = {},
): Promise<string> {
  const { code, out, err } = await runCli(c, `export ${flags}`.trim(), options)
  assert.equal(code, 0, err)
  return out
}

export async function assertSettled(
  c: Cluster,
  file: string,
  flags: string = '',
  options: Options = {},
): Promise<void> {
  const { code, out, err } = await apply(c, file, flags, options)
  assert.deepEqual({ code, out }, { code: 0, out: 'nothing to change\n' }, err + out)
}
