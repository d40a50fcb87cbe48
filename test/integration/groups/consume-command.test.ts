// `consume --group` against a broker in virtual time.

import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { Clients, runCommand } from '../../../src/cli/shell/run.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outputTo } from '../../support/cli/rig.ts'
import { withTopic } from './support.ts'

async function consume(c: Cluster, ...words: string[]): Promise<string> {
  let text = ''
  const sink = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      text += chunk.toString()
      done()
    },
  })
  const out = outputTo(sink, sink)
  const session = {
    version: '0',
    out,
    env: {},
    seeds: undefined,
    connect: () => c.client,
    confirm: undefined,
  }
  const code = await runCommand(
    session,
    new Clients(session.connect),
    ['consume', 't', ...words, '--group', 'g', '--raw'],
    { signal: new AbortController().signal, stdin: undefined },
  )
  return `${code}: ${text}`
}

test('consume --group commits exactly what it printed', () =>
  withTopic({ records: 4 }, async (c) => {
    assert.equal(await consume(c, 'earliest', '1'), '0: v0\n')
    assert.equal(await consume(c), '0: v1\nv2\nv3\n')
    assert.equal(await consume(c), '0: ')
    assert.match(await consume(c, '--partition', '0'), /^2: .*cannot be combined/)
  }))
