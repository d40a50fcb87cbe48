// Elections on starved brokers, where a message or a sync waits long for its turn.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { Raft } from '../../../../src/core/raft/raft.ts'
import type { Message } from '../../../../src/model/cluster/raft.ts'
import { node } from '../../../support/metadata.ts'

const STEP_MS = 20
const PATIENCE_MS = 60_000
const EMPTY = { hardState: { term: 0, vote: undefined }, snapshot: undefined, entries: [] }
const OPTIONS = {
  electionTimeoutMs: 1000,
  heartbeatMs: 100,
  appendBytesMax: 1024,
  appendsInFlightMax: 8,
  snapshotPartBytes: 1024,
  uncommittedBytesMax: 1024,
  entriesKept: 8,
}

/** The time until one of `running` voters leads. Each hop and each sync takes about `delayMs`. */
function electionMs(seed: number, voterCount: number, running: number, delayMs: number): number {
  const random = prng(seed)
  const voters = Array.from({ length: voterCount }, (_, i) => node(i + 1))
  const members = { voters, learners: [] }
  const restored = { ...EMPTY, members }
  const rafts = voters
    .slice(0, running)
    .map((id) => new Raft({ ...OPTIONS, id, rng: () => random.float() }, restored, 0))
  const delay = (): number => delayMs * (0.5 + random.float())
  let inFlight: { readonly message: Message; readonly atMs: number }[] = []
  for (let now = 0; now < PATIENCE_MS; now += STEP_MS) {
    const due = inFlight.filter(({ atMs }) => atMs <= now)
    inFlight = inFlight.filter(({ atMs }) => atMs > now)
    for (const raft of rafts) {
      for (const { message } of due) if (message.to === raft.id) raft.receive(message, now)
      raft.tick(now)
      if (raft.role === 'leader') return now
      const { hardState, messages, messagesAfterSync } = raft.take()
      const sentMs = now + (hardState === undefined ? 0 : delay())
      for (const message of [...messages, ...messagesAfterSync])
        inFlight.push({ message, atMs: sentMs + delay() })
    }
  }
  return Infinity
}

// A shard has four voters while it moves, and then needs three votes.
for (const [voters, running] of [
  [3, 2],
  [4, 4],
] as const) {
  for (const [delayMs, boundMs] of [
    [100, 3000],
    [400, 8000],
  ] as const) {
    test(`${running} of ${voters} voters elect a leader in ${boundMs} ms with delays of ${delayMs} ms`, () => {
      for (let seed = 0; seed < 50; seed++) {
        const tookMs = electionMs(seed, voters, running, delayMs)
        assert.ok(tookMs <= boundMs, `seed ${seed} took ${tookMs} ms`)
      }
    })
  }
}

test('a rival that keeps asking for pre-votes delays a campaign only once', () => {
  const members = { voters: [node(1), node(2), node(3)], learners: [] }
  const raft = new Raft({ ...OPTIONS, id: node(2), rng: () => 0.5 }, { ...EMPTY, members }, 0)
  const request = { from: node(1), to: node(2), term: 1, lastIndex: 0, lastTerm: 0 }
  let now = 0
  for (; raft.role === 'follower' && now < PATIENCE_MS; now += 50) {
    raft.receive({ kind: 'vote', ...request, pre: true, transfer: false }, now)
    raft.tick(now)
  }
  assert.equal(now, 1000 + 1250 + 50)
})
