// Network partitions between namespaces that the test creates. No acknowledged record is lost,
// isolated clients get errors, and the cluster recovers automatically. Skipped where namespaces are
// unavailable.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runSandboxed, sandboxUnavailable } from '../torture/netns/sandbox.ts'

const PROGRAM = fileURLToPath(new URL('../torture/netns/main.js', import.meta.url))
const trouble = sandboxUnavailable()
const skip = trouble ?? false

for (const [what, fault] of [
  [
    'an isolated leader acknowledges no write falsely, and the other brokers continue',
    'leader-alone',
  ],
  [
    'a leader whose outgoing traffic is dropped is replaced, and clients find the new leader',
    'leader-mute',
  ],
] as const) {
  test(what, { skip }, async () => {
    let text = ''
    const code = await runSandboxed(PROGRAM, ['--inside', '--brief', '--fault', fault], (more) => {
      text += more
    })
    assert.equal(code, 0, text)
    assert.match(text, /0 violations/)
  })
}
