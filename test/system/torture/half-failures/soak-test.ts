// Runs one half-failure as a test. EASTGUARD_FAULT_SECONDS sets how long it lasts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { FIREWALL_PROBE, runSandboxed, sandboxUnavailable } from '../netns/sandbox.ts'
import { FAULTS, type FaultName } from './faults.ts'
import { kcatUnavailable } from './kafka-clients.ts'

const PROGRAM = fileURLToPath(new URL('main.js', import.meta.url))

export function halfFailureTest(fault: FaultName, title: string): void {
  const skip = sandboxUnavailable(FIREWALL_PROBE) ?? (FAULTS[fault].isolates && kcatUnavailable())
  const seconds = process.env['EASTGUARD_FAULT_SECONDS']
  const args = ['--inside', '--fault', fault, ...(seconds ? ['--seconds', seconds] : [])]
  test(title, { skip: skip ?? false }, async () => {
    const code = await runSandboxed(PROGRAM, args, (text) => process.stdout.write(text))
    assert.equal(code, 0, 'the violations are listed above')
  })
}
