// The latency of a small flow and the throughput of a saturating flow on the same link.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { segmentRefOf } from '../../../../../src/model/segment/key.ts'
import { dataFrame } from '../../../../../src/wire/data/codec.ts'
import { encodeEntries } from '../../../../../src/wire/data/entries.ts'
import { DataNet, keyOf, quantile } from '../../../../support/broker/data-transport.ts'
import { entryOf } from '../../../../support/wire/data-arbitraries.ts'

const KIB = 1024
const GIGABIT = 125_000
/** Of the simulated network. */
const WINDOW_BYTES = 256 * KIB
/**
 * Far larger than the connection buffer, so it never runs out and exposes head-of-line blocking.
 */
const BACKLOG_BYTES = 24 * WINDOW_BYTES
const STEPS = 30

interface Link {
  readonly bytesPerMs: number
  /** Each way. */
  readonly latencyMs: number
  /** What the follower takes before it acknowledges. */
  readonly syncMs: number
  /** Of the large flow. */
  readonly entryBytes: number
}

function shape({ world }: DataNet, { bytesPerMs, latencyMs, syncMs }: Link): void {
  const backMs = latencyMs + syncMs
  world.network.change('a', 'b', { latencyMs: [latencyMs, latencyMs], bytesPerMs })
  world.network.change('b', 'a', { latencyMs: [backMs, backMs], bytesPerMs })
}

async function pairOn(link: Link, bulk = false) {
  const { net, a, b } = await new DataNet(5).withPair()
  shape(net, link)
  const small = a.lead(b)
  const large = a.lead(b, { bulk, batchBytes: link.entryBytes })
  await net.run(100)
  return { net, a, b, small, large, link }
}

/** The small flow's p99, and the large one's share of what the link, or its window, carries. */
async function saturate({ net, a, b, small, large, link }: Awaited<ReturnType<typeof pairOn>>) {
  const stepMs = WINDOW_BYTES / link.bytesPerMs
  const stepBytes = stepMs * Math.min(link.bytesPerMs, WINDOW_BYTES / link.latencyMs)
  const first = small.end
  const had = b.haveOf(large, a)
  for (let step = 0; step < STEPS; step++) {
    large.append(Math.ceil(BACKLOG_BYTES / link.entryBytes) - (large.end - large.acked))
    small.append(1)
    await net.run(stepMs)
  }
  const share = ((b.haveOf(large, a) - had) * link.entryBytes) / (STEPS * stepBytes)
  await net.until('the small flow gets its turn', () => small.acked === small.end, 750)
  return { p99Ms: quantile(small.tookMs.slice(first), 0.99), share }
}

/** The bound on the small flow's p99 beside the large one, and the measured p99. */
async function waits(link: Link, bulk: boolean): Promise<readonly [number, number]> {
  const pair = await pairOn(link, bulk)
  pair.small.append(1)
  await pair.net.run(100)
  const aloneMs = quantile(pair.small.tookMs, 0.99)
  // What is queued, a turn more, and the network's window.
  const aheadMs =
    ((256 + 128) * KIB + 2 * link.entryBytes + WINDOW_BYTES) /
    Math.min(link.bytesPerMs, WINDOW_BYTES / link.latencyMs)
  const { p99Ms, share } = await saturate(pair)
  assert.ok(share > 0.8, `the large flow gets ${share} of the link`)
  return [aloneMs + aheadMs, p99Ms]
}

const FAR: Link = { bytesPerMs: GIGABIT, latencyMs: 0.5, syncMs: 0, entryBytes: 60 * KIB }
const NEAR: Link = { ...FAR, latencyMs: 0.1, syncMs: 0.5 }

for (const bulk of [false, true]) {
  describe(`a small flow that shares a link with a backlogged ${bulk ? 'bulk' : 'plain'} flow`, () => {
    for (const [what, link] of [
      ['the network window', { ...FAR, bytesPerMs: 10 * GIGABIT }],
      ['a link of 10 Gbit/s', { ...NEAR, bytesPerMs: 10 * GIGABIT }],
      ['a link of 1 Gbit/s', FAR],
      ['a short link of 1 Gbit/s', NEAR],
      ['a link of 1 Gbit/s with entries of 1 MiB', { ...FAR, entryBytes: 1024 * KIB }],
      [
        'a long link of 100 Mbit/s',
        { ...FAR, bytesPerMs: GIGABIT / 10, latencyMs: 5, entryBytes: 30 * KIB },
      ],
    ] as const) {
      it(`is delayed only by the buffers, not by the backlog that saturates ${what}`, async () => {
        const [bound, beside] = await waits(link, bulk)
        assert.ok(beside <= bound, `p99 ${beside} ms exceeds ${bound} ms`)
      })
    }
  })
}

describe('the bulk lane', () => {
  it('does not delay acknowledgements while its own connection is full', async () => {
    const { net, a, b, small } = await pairOn({ ...FAR, latencyMs: 5, bytesPerMs: 10 * GIGABIT })
    a.links.bulk.flow(b.id, { direction: 'out', bulk: true, fill: () => [] })
    await net.run(100)
    assert.equal(await b.metric('connections'), 2)
    const entries = encodeEntries(segmentRefOf(keyOf(9)), [entryOf(0, 16 * KIB)])
    const frame = dataFrame({ kind: 'fetched', id: 1, failed: undefined, last: false }, entries)
    const copy = b.links.bulk.flow(a.id, { direction: 'in', bulk: true, fill: () => frame })
    for (let step = 0; step < 10; step++) {
      small.append(1)
      await net.run(13)
      copy.ready()
    }
    assert.ok(a.words.filter((kind) => kind === 'fetched').length > 100)
    const beside = quantile(small.tookMs, 0.99)
    assert.ok(beside <= 1.1 * (small.tookMs[0] as number), `p99 ${beside} ms`)
  })
})

describe('many low-rate flows that together saturate a link', () => {
  for (const batchBytes of [30 * KIB, 140 * KIB]) {
    it(`do not starve a bulk transfer when their entries are ${batchBytes} bytes`, async () => {
      const link = { ...FAR, bytesPerMs: 2000, latencyMs: 30, entryBytes: 140 * KIB }
      const { net, a, b, small, large } = await pairOn(link, true)
      const length = Math.ceil((1200 * KIB) / batchBytes)
      const others = [small, ...Array.from({ length }, () => a.lead(b, { batchBytes }))]
      await net.run(400)
      large.append(3)
      for (let step = 0; step < 100 && large.acked < 3; step++) {
        for (const one of others) if (one.acked === one.end) one.append(1)
        await net.run(40)
      }
      assert.equal(large.acked, 3)
    })
  }
})
