// Fetching entries from another broker: timeouts and response validation.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { RangeContext } from '../../../../src/broker/range/context.ts'
import { RepairClient } from '../../../../src/broker/repair/repair-transfer.ts'
import type { DataLinks } from '../../../../src/broker/transport/data/types.ts'
import { nodeId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import type { Fetched } from '../../../../src/wire/data/messages.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import { KEY, Model, plain } from '../../../support/storage/segments.ts'

const OTHER = nodeId('bb'.repeat(16))
const PATIENCE_MS = 10_000

interface World {
  readonly clock: ReturnType<typeof manualClock>
  readonly client: RepairClient
  /** What became of the one fetch. */
  readonly result: { entries?: readonly Entry[]; failed?: string }
}

function asked(): World {
  const clock = manualClock()
  const links = { send: () => true } as unknown as DataLinks
  const client = new RepairClient({ clock } as unknown as RangeContext, links)
  const result: World['result'] = {}
  client.fetch(OTHER, KEY, undefined, 0, 10, 1000).then(
    (entries) => {
      result.entries = entries
    },
    (error: Error) => {
      result.failed = error.message
    },
  )
  return { clock, client, result }
}

function part(entries: readonly Entry[], last: boolean, key: typeof KEY = KEY): Fetched {
  return { kind: 'fetched', id: 1, failed: undefined, last, place: segmentRefOf(key), entries }
}

test('a repair fetch over a slow link does not time out while parts keep arriving', async () => {
  const { clock, client, result } = asked()
  const model = new Model()
  for (let i = 0; i < 10; i++) {
    clock.advance(PATIENCE_MS - 1)
    client.receive(OTHER, part([model.make(0, 100)], i === 9))
    await turn()
  }
  assert.deepEqual(plain(result.entries), plain(model.entries))
})

test('a repair fetch from a stalled peer times out', async () => {
  const { clock, client, result } = asked()
  client.receive(OTHER, part([new Model().make(0, 100)], false))
  clock.advance(PATIENCE_MS)
  await turn()
  assert.match(result.failed ?? '', /timed out/)
})

test('a repair fetch fails if the response holds entries of another segment', async () => {
  for (const other of [
    { ...KEY, segment: 2 },
    { ...KEY, range: 1 },
  ]) {
    const { client, result } = asked()
    client.receive(OTHER, part([new Model().make(0, 100)], true, other))
    await turn()
    assert.match(result.failed ?? '', /another segment/)
  }
})

test('the first repair fetch from a broker waits for the connection; later fetches fail fast', async () => {
  const sent: string[] = []
  let up = false
  const links = { send: (_: unknown, { kind }: { kind: string }) => up && sent.push(kind) > 0 }
  const clock = manualClock()
  const client = new RepairClient({ clock }, links as unknown as DataLinks)
  const first = client.fetch(OTHER, KEY, undefined, 0, 10, 1000)
  await assert.rejects(client.fetch(OTHER, KEY, undefined, 0, 10, 1000), /cannot be reached/)
  up = true
  client.onLinkChanged(OTHER, true)
  assert.deepEqual(sent, ['fetch'])
  clock.advance(PATIENCE_MS - 1)
  client.receive(OTHER, part([], true))
  assert.deepEqual(await first, [])
})
