// Clients in two network namespaces use different listeners. Skipped where namespaces are unavailable.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { tempDir } from '../../../support/temp-dir.ts'
import { runSandboxed, sandboxUnavailable } from '../../torture/netns/sandbox.ts'

const PROGRAM = fileURLToPath(new URL('./networks.js', import.meta.url))
const skip = sandboxUnavailable() ?? false

test('clients of two networks keep to their listeners through splits and a fail-over', {
  skip,
}, async (t) => {
  const dir = tempDir('networks')
  let text = ''
  const code = await runSandboxed(PROGRAM, [dir], (more) => {
    text += more
  })
  assert.equal(code, 0, text)
  assert.match(text, /no client was given an address of the other network/)
  t.diagnostic(text)
})
