// Acknowledgements and timeouts for snapshot transfers between brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { RangeContext } from '../../../../src/broker/range/context.ts'
import { StagedSnapshots } from '../../../../src/broker/range/staged-snapshots.ts'
import {
  SnapshotReceiver,
  SnapshotSender,
} from '../../../../src/broker/staging/snapshot-transfer.ts'
import type { DataLinks, FlowOptions } from '../../../../src/broker/transport/data/types.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { nodeId, topicId } from '../../../../src/model/ids.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import type { DataControlMessage, Stage } from '../../../../src/wire/data/messages.ts'
import { CompleteMetadata } from '../../../support/broker/complete-metadata.ts'
import { type ManualClock, manualClock } from '../../../support/storage/ports.ts'
import { Model } from '../../../support/storage/segments.ts'

const HOLDER = nodeId('aa'.repeat(16))
const ANOTHER = nodeId('cc'.repeat(16))
const MIB = 1024 * 1024
const { stageTimeoutMs } = SEGMENT_TIMING

function stageOf(order: number, segment: number): Stage {
  const state = new Uint8Array(3)
  return {
    kind: 'stage',
    order,
    key: { topicId: topicId('77'.repeat(16)), range: 0, segment },
    token: `${segment}`.repeat(32),
    tailFrom: 0,
    end: 0,
    stateBytes: state.length,
    stateOffset: 0,
    state,
    last: true,
    place: undefined,
    entries: [],
  }
}

interface World {
  readonly receiver: SnapshotReceiver
  readonly told: DataControlMessage[]
  /** Of each package that is being stored: it is durable. */
  readonly writes: (() => void)[]
  readonly clock: ManualClock
}

function world(): World {
  const told: DataControlMessage[] = []
  const writes: (() => void)[] = []
  const clock = manualClock()
  const context = {
    clock,
    timing: SEGMENT_TIMING,
    metadata: new CompleteMetadata(emptyState()),
    staged: new StagedSnapshots(),
    stored: () => {},
    store: {
      draftState: () => ({ append: async () => {}, discard: async () => {} }),
      stageSnapshot: () => new Promise<void>((resolve) => writes.push(resolve)),
    },
  } as unknown as RangeContext
  const links = {
    send: (_to: unknown, word: DataControlMessage) => told.push(word) > 0,
  } as unknown as DataLinks
  return { receiver: new SnapshotReceiver(context, links), told, writes, clock }
}

test('a snapshot from an earlier connection does not acknowledge a new transfer with the same number', async () => {
  const { receiver, told, writes } = world()
  receiver.receive(HOLDER, stageOf(1, 2))
  // The holder restarts: its orders begin at 1 again.
  receiver.onLinkChanged(HOLDER)
  receiver.receive(HOLDER, stageOf(1, 5))
  writes[0]?.()
  await turn()
  assert.deepEqual(told, [])
  writes[1]?.()
  await turn()
  assert.deepEqual(told, [{ kind: 'stage-stored', order: 1, failed: undefined }])
})

test('a snapshot that is resent while it is being written is written only once', async () => {
  const { receiver, told, writes } = world()
  receiver.receive(HOLDER, stageOf(1, 2))
  receiver.onLinkChanged(HOLDER)
  receiver.receive(HOLDER, stageOf(1, 2))
  assert.equal(writes.length, 1)
  writes[0]?.()
  await turn()
  assert.deepEqual(told, [{ kind: 'stage-stored', order: 1, failed: undefined }])
})

test('the received parts of a cancelled snapshot transfer are discarded', async () => {
  const { receiver, told, writes } = world()
  const whole = stageOf(1, 2)
  const [first, rest] = [whole.state.subarray(0, 1), whole.state.subarray(1)]
  receiver.receive(HOLDER, { ...whole, state: first, last: false })
  receiver.receive(HOLDER, { ...whole, order: 2, state: first, last: false })
  receiver.onDropped(HOLDER, { kind: 'stage-dropped', order: 1 })
  // Nor is there anything to go on with.
  receiver.receive(HOLDER, { ...whole, state: rest, stateOffset: 1 })
  assert.equal(writes.length, 0)
  receiver.receive(HOLDER, { ...whole, order: 2, state: rest, stateOffset: 1 })
  writes[0]?.()
  await turn()
  assert.deepEqual(told, [{ kind: 'stage-stored', order: 2, failed: undefined }])
})

test('a snapshot is refused unless its tail entries belong to the preceding segment', async () => {
  const { receiver, told, writes } = world()
  const { key } = stageOf(1, 2)
  const stage = { ...stageOf(1, 2), tailFrom: 0, end: 1, entries: [new Model().make(0, 100)] }
  receiver.receive(HOLDER, { ...stage, place: segmentRefOf(key) })
  await turn()
  assert.equal(writes.length, 0)
  assert.match(JSON.stringify(told), /another snapshot/)
  receiver.receive(HOLDER, { ...stage, order: 2, place: segmentRefOf({ ...key, segment: 1 }) })
  assert.equal(writes.length, 1)
})

const STEP_MS = 100

/** The first part of a large one. */
function announced(order: number, stateBytes: number): Stage {
  return { ...stageOf(order, order), stateBytes, last: false }
}

function refusals(told: readonly DataControlMessage[]): readonly number[] {
  return told.map((word) => {
    assert.equal(word.kind, 'stage-stored')
    assert.match(word.failed ?? '', /memory limit/)
    return word.order
  })
}

test('a snapshot is refused at its first part if other transfers have used the memory budget', () => {
  const { receiver, told } = world()
  for (let order = 1; order <= 200; order++) {
    receiver.receive(order % 2 === 0 ? HOLDER : ANOTHER, announced(order, 4 * MIB))
  }
  const taken = 64
  assert.deepEqual(
    refusals(told),
    Array.from({ length: 200 - taken }, (_, i) => taken + 1 + i),
  )
  // Nothing of a large one that is refused is in the way of the others, nor of those that come in one part.
  receiver.receive(HOLDER, { ...stageOf(1000, 9), state: new Uint8Array(4), stateBytes: 4 })
  assert.equal(told.length, 200 - taken)
})

test('snapshot memory is released when the sender cancels, the link breaks or the write completes', async () => {
  const { receiver, told, writes } = world()
  const large = announced(1, 256 * MIB - 3)
  receiver.receive(HOLDER, large)
  receiver.onDropped(HOLDER, { kind: 'stage-dropped', order: 1 })
  receiver.receive(HOLDER, { ...large, order: 2 })
  receiver.onLinkChanged(HOLDER)
  receiver.receive(ANOTHER, announced(3, 200 * MIB))
  receiver.receive(HOLDER, { ...stageOf(4, 2), last: false, stateBytes: 56 * MIB })
  assert.deepEqual(told, [])
  const rest = new Uint8Array(56 * MIB - 3)
  receiver.receive(HOLDER, { ...stageOf(4, 2), stateBytes: 56 * MIB, state: rest, stateOffset: 3 })
  // It is still in memory while it is being written, and when its link has broken.
  receiver.onLinkChanged(HOLDER)
  receiver.receive(HOLDER, announced(5, MIB))
  assert.deepEqual(refusals(told), [5])
  writes[0]?.()
  await turn()
  receiver.receive(HOLDER, announced(6, 56 * MIB))
  assert.equal(told.length, 1)
})

test('the largest snapshot is received if it is the only one, although it exceeds the memory limit', () => {
  const { receiver, told } = world()
  receiver.receive(HOLDER, announced(1, 384 * MIB))
  receiver.receive(ANOTHER, announced(2, MIB))
  assert.deepEqual(refusals(told), [2])
})

test('long-idle snapshot transfers are evicted when memory is short', () => {
  const { receiver, told, clock } = world()
  receiver.receive(HOLDER, announced(1, 100 * MIB))
  receiver.receive(ANOTHER, announced(2, 100 * MIB))
  clock.advance(stageTimeoutMs)
  const more = { ...announced(2, 100 * MIB), stateOffset: 3 }
  receiver.receive(ANOTHER, more)
  receiver.receive(ANOTHER, announced(3, 57 * MIB))
  assert.deepEqual(refusals(told), [3])
  clock.advance(1)
  receiver.receive(ANOTHER, announced(4, 57 * MIB))
  assert.deepEqual(
    told.slice(1).map((word) => word.kind === 'stage-stored' && word.order),
    [1],
  )
  // A transfer that makes progress is not evicted.
  receiver.receive(ANOTHER, { ...more, stateOffset: 6 })
  assert.equal(told.length, 2)
})

test('a snapshot is refused if its announced state and its tail together exceed the size limit', () => {
  const { receiver, told, writes } = world()
  const entry = new Model().make(0, 100)
  const part = { ...stageOf(1, 2), end: 1, entries: [entry] }
  receiver.receive(HOLDER, { ...part, last: false, stateBytes: 384 * MIB - 50 })
  assert.equal(writes.length, 0)
  assert.match(JSON.stringify(told), /is larger than/)
})

/** A link to a replica that takes so many bytes in each step. */
class SlowLink {
  readonly clock = manualClock()
  readonly sender: SnapshotSender
  bytesPerStep = MIB / 4
  /** How the package that was sent ended. */
  outcome: string | undefined
  moved = 0
  readonly words: DataControlMessage[] = []
  private readonly flows: FlowOptions[] = []

  constructor() {
    const { clock } = this
    const context = { clock, timing: SEGMENT_TIMING, nodeId: nodeId('bb'.repeat(16)) }
    const links = {
      flow: (_to: unknown, flow: FlowOptions) => {
        this.flows.push(flow)
        const close = (): void => void this.flows.splice(this.flows.indexOf(flow), 1)
        return { ready: () => {}, close }
      },
      send: (_to: unknown, word: DataControlMessage) => this.words.push(word) > 0,
    }
    this.sender = new SnapshotSender(
      context as unknown as RangeContext,
      links as unknown as DataLinks,
    )
  }

  store(stateBytes: number): void {
    const { key, token } = stageOf(1, 2)
    const pack = { key, token, state: new Uint8Array(stateBytes), tailFrom: 0, tail: [] }
    const moved = (bytes: number): void => {
      this.moved += bytes
    }
    this.sender.store(HOLDER, pack, moved).then(
      () => {
        this.outcome = 'stored'
      },
      (error: Error) => {
        this.outcome = error.message
      },
    )
  }

  async passes(ms: number): Promise<void> {
    for (let passed = 0; passed < ms && this.outcome === undefined; passed += STEP_MS) {
      for (const flow of this.flows) if (this.bytesPerStep > 0) flow.fill(this.bytesPerStep)
      this.clock.advance(STEP_MS)
      await turn()
    }
  }
}

test('a snapshot transfer does not time out while it progresses, and allows time for the disk write', async () => {
  const link = new SlowLink()
  link.store(40 * MIB)
  await link.passes(16_000)
  assert.equal(link.moved, 40 * MIB)
  await link.passes(stageTimeoutMs + 9000)
  assert.equal(link.outcome, undefined)
  link.sender.onStored(HOLDER, { kind: 'stage-stored', order: 1, failed: undefined })
  await turn()
  assert.equal(link.outcome, 'stored')
})

test('a snapshot transfer times out if the replica never confirms it', async () => {
  const link = new SlowLink()
  link.store(MIB)
  await link.passes(stageTimeoutMs + 1000)
  assert.match(link.outcome ?? '', /has not stored/)
})

test('a snapshot transfer is abandoned if its link stalls or it makes no progress across reconnects [long]', async () => {
  const stuck = new SlowLink()
  stuck.store(40 * MIB)
  await stuck.passes(8000)
  stuck.bytesPerStep = 0
  await stuck.passes(stageTimeoutMs - 2 * STEP_MS)
  assert.equal(stuck.outcome, undefined)
  await stuck.passes(STEP_MS)
  assert.match(stuck.outcome ?? '', /made no progress/)
  assert.deepEqual(stuck.words, [{ kind: 'stage-dropped', order: 1 }])

  const broken = new SlowLink()
  broken.store(40 * MIB)
  await broken.passes(3000)
  for (let i = 0; i < 4; i++) {
    broken.sender.onLinkChanged(HOLDER, false)
    broken.sender.onLinkChanged(HOLDER, true)
    await broken.passes(2000)
  }
  assert.match(broken.outcome ?? '', /made no progress/)
  assert.equal(broken.moved, 30 * (MIB / 4))
})
