import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DownDetector } from '../../../../src/core/degradation/down-detector.ts'
import { DOWN_SIGN_MS_MAX, QUIET_MS_MIN } from '../../../../src/core/degradation/timings.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { node } from '../../../support/metadata.ts'

const [SELF, PEER, WITNESS, OTHER, SIBLING] = [node(1), node(2), node(3), node(4), node(5)]
const TICK_MS = 50

/** A detector that has just had a heartbeat from PEER. */
class Watcher {
  now = 0
  hasUdp = true
  readonly detector = new DownDetector({
    nodeId: SELF,
    serverOf: (each) => (each === SIBLING ? PEER : each),
    silenceMs: 750,
    timeoutMs: 2200,
    canPing: () => this.hasUdp,
  })

  constructor() {
    this.connects(1)
  }

  connects(boot: number): void {
    this.detector.onConnected(PEER, boot, true, this.now)
    this.detector.onHeartbeat(PEER, this.now)
  }

  crashes(): void {
    this.detector.onDisconnected(PEER)
    this.detector.onDialFailed(PEER)
  }

  reports(from: NodeId, boot = 1): void {
    this.detector.onReport(from, [{ node: PEER, boot }], this.now)
  }

  passes(ms: number, { answers = false, tickMs = TICK_MS } = {}): void {
    for (const endMs = this.now + ms; this.now < endMs; ) {
      this.now += tickMs
      const isPinged = this.detector.overdue(this.now, tickMs - TICK_MS).includes(PEER)
      this.detector.signs(this.now)
      if (isPinged && answers) this.detector.onHeard(PEER, this.now)
    }
  }

  get hasSign(): boolean {
    return this.detector.signs(this.now).length > 0
  }

  get isDown(): boolean {
    return this.detector.verdict(this.detector.signs(this.now), this.now).has(PEER)
  }
}

test('a crash needs a closed connection, a failed redial and a second server', () => {
  const watcher = new Watcher()
  watcher.detector.onDialFailed(PEER)
  assert.equal(watcher.hasSign, false)
  watcher.crashes()
  assert.deepEqual([watcher.hasSign, watcher.isDown], [true, false])
  watcher.reports(SIBLING)
  assert.equal(watcher.isDown, false)
  watcher.reports(WITNESS)
  assert.equal(watcher.isDown, true)
})

test('a peer that answers no ping shows a sign after 750 ms, and a busy one never', () => {
  const [frozen, busy] = [new Watcher(), new Watcher()]
  frozen.passes(700)
  assert.equal(frozen.hasSign, false)
  frozen.passes(50)
  assert.equal(frozen.hasSign, true)
  busy.passes(10_000, { answers: true })
  assert.equal(busy.hasSign, false)
})

test("this broker's own stall and blocked UDP are no signs", () => {
  const [stalled, blocked] = [new Watcher(), new Watcher()]
  stalled.passes(500, { tickMs: 500 })
  stalled.passes(1000)
  blocked.hasUdp = false
  blocked.passes(2000)
  assert.deepEqual([stalled.hasSign, blocked.hasSign], [false, false])
})

test('two reports suffice unless this broker is in touch with the peer, or knows a later boot', () => {
  const watcher = new Watcher()
  watcher.reports(WITNESS)
  watcher.reports(OTHER)
  assert.equal(watcher.isDown, false)
  watcher.detector.onDisconnected(PEER)
  assert.equal(watcher.isDown, true)
  watcher.connects(2)
  watcher.detector.onDisconnected(PEER)
  assert.equal(watcher.isDown, false)
})

function isFoundDown(watcher: Watcher, boot: number): boolean {
  watcher.crashes()
  watcher.reports(WITNESS, boot)
  return watcher.isDown
}

test('after a wrong verdict, a peer gets none for a period that doubles', () => {
  const watcher = new Watcher()
  for (const quietMs of [QUIET_MS_MIN, 2 * QUIET_MS_MIN, 4 * QUIET_MS_MIN]) {
    assert.equal(isFoundDown(watcher, 1), true)
    watcher.passes(100)
    watcher.connects(1)
    watcher.passes(quietMs - 100, { answers: true })
    assert.equal(isFoundDown(watcher, 1), false)
    watcher.connects(1)
    watcher.passes(100)
  }
})

test('a verdict was not wrong if the peer has restarted, or was away for a whole time-out', () => {
  const watcher = new Watcher()
  assert.equal(isFoundDown(watcher, 1), true)
  watcher.connects(2)
  assert.equal(isFoundDown(watcher, 2), true)
  watcher.passes(2200)
  watcher.connects(2)
  assert.equal(isFoundDown(watcher, 2), true)
})

test('a sign lapses, because gossip and the probes of links take over', () => {
  const watcher = new Watcher()
  assert.equal(isFoundDown(watcher, 1), true)
  watcher.passes(DOWN_SIGN_MS_MAX)
  assert.equal(watcher.hasSign, false)
})
