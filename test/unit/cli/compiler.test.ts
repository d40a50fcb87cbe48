import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compilerTuner } from '../../../src/cli/server/compiler.ts'

function flagsSet(nodeFlags: string[], version: string, counts: number[]): string[] {
  const flags: string[] = []
  const onTopicCount = compilerTuner(nodeFlags, version, (flag) => flags.push(flag))
  for (const count of counts) onTopicCount(count)
  return flags
}

test("V8's optimisation threshold is raised on Node 20, and once more for many topics", () => {
  const [few, many] = ['--interrupt-budget=196608', '--interrupt-budget=524288']
  assert.deepEqual(flagsSet([], '20.19.0', [0, 499]), [few])
  assert.deepEqual(flagsSet([], '20.19.0', [500, 501]), [few, many])
  assert.deepEqual(flagsSet([], '24.0.0', [500]), [])
  assert.deepEqual(flagsSet(['--interrupt-budget=9'], '20.19.0', [500]), [])
})
