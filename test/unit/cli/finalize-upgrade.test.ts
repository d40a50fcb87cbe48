// What finalize-upgrade says about the topics that the new level changes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rig } from '../../support/cli/rig.ts'

test('finalize-upgrade names the topics that become strict, before it raises the level', async (t) => {
  const window = { deduplicationWindowMs: 60_000 }
  const run = (line: string, featureLevel: number, policies: Record<string, object>) => {
    const rig = new Rig()
    const brokers = [{ nodeNumber: 1, version: '0.6.0', supportedLevel: 6 }]
    const admin = {
      ...rig.client.admin(),
      describeUpgrade: async () => ({ featureLevel, brokers }),
      describeTopics: async () =>
        Object.entries(policies).map(([name, policy]) => ({ name, policy })),
    }
    t.mock.method(rig.client, 'admin', () => admin)
    return rig.run(line.split(' '))
  }
  const chosen = { plain: {}, chosen: { ...window, deduplicationMode: 'id' } }
  const all = { ...chosen, hooks: window, events: window }
  const named = /become strict.*DEDUPLICATION_CONFLICT.*deduplication_mode=id.*: hooks, events\b/

  const preview = await run('finalize-upgrade --dry-run', 5, all)
  assert.equal(preview.code, 0)
  assert.match(preview.err, named)
  assert.match((await run('finalize-upgrade --dry-run --json', 5, all)).err, named)
  const unconfirmed = await run('finalize-upgrade', 5, all)
  assert.equal(unconfirmed.code, 2)
  assert.match(unconfirmed.err, named)
  assert.equal((await run('finalize-upgrade --dry-run', 5, chosen)).err, '')
  assert.equal((await run('finalize-upgrade --dry-run', 6, all)).err, '')
})
