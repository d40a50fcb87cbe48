// The heartbeat rounds that linearizable reads start.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { idOf, Script } from './script.ts'

test('a learner that is behind only on the rounds of reads can be promoted', () => {
  const script = new Script(4, 3)
  script.passes(500)
  script.change('A', 'add-learner', 'D')
  script.passes(400)
  script.isolate('D')
  for (let i = 0; i < 10; i++) script.read('A', `r${i}`)
  script.change('A', 'promote', 'D')
  assert.ok(script.raft('A').log.members.voters.includes(idOf('D')))
})
