import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findSlowness, type Reports } from '../../../../src/core/degradation/slowness.ts'
import type { Delay, DelayReport } from '../../../../src/model/cluster/delays.ts'
import { node } from '../../../support/metadata.ts'

const BROKERS = [1, 2, 3, 4, 5]

function delayOf(ms: number, stalledMs = 0): Delay {
  return { meanMs: ms, slowMs: ms, stalledMs }
}

/** As broker 1 sees five brokers. `slowLinks` has the delay of pairs such as `1-2`. */
function reportsOf(slowLinks: Readonly<Record<string, number>>, earlierStallsMs = 0): Reports {
  const reportOf = (from: number): DelayReport => ({
    disk: undefined,
    eventLoop: delayOf(0),
    links: BROKERS.filter((to) => to !== from).map((to) => ({
      node: node(to),
      delay: delayOf(
        slowLinks[`${from}-${to}`] ?? slowLinks[`${to}-${from}`] ?? 0,
        earlierStallsMs,
      ),
    })),
    cpuPercent: 0,
    writtenBytesPerSecond: 0,
    ledBytesPerSecond: 0,
  })
  const peers = new Map(BROKERS.slice(1).map((broker) => [node(broker), reportOf(broker)]))
  return { self: node(1), own: reportOf(1), peers }
}

/** The lasting delay that counts for this link of broker 1, if every link has stalled for 3 s. */
function amidPacketLoss(delay: Delay): number | undefined {
  const reports = reportsOf({}, 3000)
  const own = { ...reports.own, links: [{ node: node(2), delay }] }
  return findSlowness({ ...reports, own }, 'link', 'lasting')?.ms
}

test('slow links are no evidence if most other brokers have one too, as when packets are lost', () => {
  const own = { '1-2': 1000, '1-3': 200, '1-4': 200 }
  assert.equal(findSlowness(reportsOf(own), 'link', 'steady')?.ms, 1000)
  const lossy = reportsOf({ ...own, '2-3': 600, '4-5': 400 })
  assert.equal(findSlowness(lossy, 'link', 'steady'), undefined)
})

test('a retransmission does not keep a broker degraded if the other links have had them too', () => {
  const lastingMs = (ms: number, earlierStallsMs: number) =>
    findSlowness(reportsOf({ '1-2': ms }, earlierStallsMs), 'link', 'lasting')?.ms
  assert.deepEqual(
    [lastingMs(200, 0), lastingMs(200, 400), lastingMs(1000, 400)],
    [200, undefined, 1000],
  )
})

test('several retransmissions in a row count only on a link that stalls far more than the others', () => {
  const lastingMs = (stalledMs: number) => amidPacketLoss(delayOf(1400, stalledMs))
  assert.deepEqual([3000, 5999, 6000].map(lastingMs), [undefined, undefined, 1400])
})

test('stalls that every link has had do not excuse one whose round trips are all slow', () => {
  assert.equal(amidPacketLoss({ meanMs: 120, slowMs: 2400, stalledMs: 3000 }), 120)
})
