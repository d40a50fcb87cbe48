import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, toHex } from '../../../../src/base/bytes.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { MemoryBudget } from '../../../../src/broker/memory/budget.ts'
import { frameMemory, RequestReader } from '../../../../src/listeners/common/request-reader.ts'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import { encodeFrames, WalrusFrameReader } from '../../../../src/model/walrus-frame.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { IDLE_CLIENT, limitsWith, poolsInUse } from '../../../support/broker/memory.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { settling } from '../../../support/virtual-time.ts'

const FRAME_BYTES_MAX = 20_000
const POOL_BYTES = 16 * 1024
type Frame = Uint8Array | undefined

const FRAMINGS = {
  'length-prefixed': {
    reader: () => new FrameReader(FRAME_BYTES_MAX),
    length: (rng: Prng) => 6 + rng.below(rng.below(8) === 0 ? FRAME_BYTES_MAX - 5 : 40),
    encode: (body: Uint8Array): Uint8Array => {
      const frame = encodeFrames([body])
      frame.subarray(0, 4).reverse()
      return frame
    },
  },
  // Includes empty and oversized frames, which are reported as undefined.
  Walrus: {
    reader: () => new WalrusFrameReader(FRAME_BYTES_MAX),
    length: (rng: Prng) => rng.below(rng.below(8) === 0 ? 2 * FRAME_BYTES_MAX : 10),
    encode: (body: Uint8Array) => encodeFrames([body]),
  },
}

/** Feeds `input` in random chunks, with random refusals. Disconnects after `steps`. */
async function receive(
  rng: Prng,
  framing: FrameReader | WalrusFrameReader,
  input: Uint8Array,
  steps: number,
): Promise<Frame[]> {
  const clock = new SimClock()
  const settle = settling()
  const budget = new MemoryBudget(new Scope(clock), limitsWith({ received: POOL_BYTES }))
  const memory = budget.open(IDLE_CLIENT)
  const rival = budget.open(IDLE_CLIENT).charge('received')
  const frames: Frame[] = []
  let released = 0
  let hasRoom = true
  const reader: RequestReader<Frame> = new RequestReader<Frame>(framing, memory, {
    hasRoom: () => hasRoom,
    onFrame(frame) {
      frames.push(frame)
      hasRoom = rng.below(5) > 0
      if (rng.below(10) === 0) reader.yield()
    },
    onGranted: () => reader.read(),
  })
  const releaseFrames = (): void => {
    for (; released < frames.length; released++)
      reader.release(frameMemory(frames[released]?.length ?? 0))
  }
  for (let at = 0, step = 0; step < steps && (at < input.length || reader.isHolding); step++) {
    const action = rng.below(8)
    if (action === 0) rival.set(rng.below(2) * POOL_BYTES)
    else if (action === 1) releaseFrames()
    else if (action === 2) hasRoom = true
    else if (action === 3) await clock.advance(1, settle)
    else if (reader.canResume) reader.read()
    // A chunk may arrive although the socket was paused.
    else if (!reader.isHolding || action === 4) {
      const chunk = input.slice(at, at + 1 + rng.below(rng.below(2) === 0 ? 6 : 9000))
      at += chunk.length
      reader.read(chunk)
      chunk.fill(0xee)
    }
    const heldBytes = frames.slice(released).reduce((sum, frame) => sum + (frame?.length ?? 0), 0)
    assert.ok(memory.accounts.received.bytes >= heldBytes + framing.missingBytes)
  }
  reader.discard()
  memory.close()
  releaseFrames()
  rival.release()
  await clock.advance(1, settle)
  assert.deepEqual(poolsInUse(budget), [])
  return frames
}

for (const [name, { reader, length, encode }] of Object.entries(FRAMINGS)) {
  test(`${name} frames are the same for any chunking and refusals, and a disconnect frees all memory`, async () => {
    for (let seed = 1; seed <= seedCount(3000, 60); seed++) {
      const rng = prng(seed)
      const bodies = Array.from({ length: 30 }, () => rng.bytes(length(rng)))
      const input = new Uint8Array(Buffer.concat(bodies.map(encode)))
      const isCut = seed % 2 === 0
      const frames = await receive(rng, reader(), input, isCut ? rng.below(200) : 100_000)
      const expected = bodies.map((body) => toHex(body.length > FRAME_BYTES_MAX ? EMPTY : body))
      assert.deepEqual(
        frames.map((frame) => toHex(frame ?? EMPTY)),
        isCut ? expected.slice(0, frames.length) : expected,
        `seed ${seed}`,
      )
    }
  })
}
