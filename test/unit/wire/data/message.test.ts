import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Truncated } from '../../../../src/base/cursor.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import {
  appendFrame,
  dataFrame,
  readDataMessage,
  replyFrame,
} from '../../../../src/wire/data/codec.ts'
import { encodeEntries } from '../../../../src/wire/data/entries.ts'
import { frameOf } from '../../../../src/wire/data/frame.ts'
import { DATA_HEADERS } from '../../../../src/wire/data/messages.ts'
import { unlessTruncated } from '../../../support/damage.ts'
import { fc } from '../../../support/fast-check.ts'
import {
  batchOf,
  dataMessage,
  entryOf,
  key,
  load,
  written,
} from '../../../support/wire/data-arbitraries.ts'
import { plain } from '../../../support/wire/native/messages.ts'

const LENGTH_BYTES = 4

function flipped(bytes: Uint8Array, bit: number): Uint8Array {
  const at = bit % (8 * bytes.length)
  const copy = bytes.slice()
  copy[at >> 3] = (copy[at >> 3] as number) ^ (1 << (at & 7))
  return copy
}

describe('a message on the data port', () => {
  it('round-trips with a length prefix', () => {
    const holds = fc.property(dataMessage, (message) => {
      const frame = written(message)
      assert.equal(Buffer.from(frame).readUInt32BE(0), frame.length - LENGTH_BYTES)
      assert.deepEqual(plain(readDataMessage(frame.subarray(LENGTH_BYTES))), plain(message))
    })
    fc.assert(holds, { numRuns: 500 })
  })

  it('is refused when truncated at a random point', () => {
    const holds = fc.property(dataMessage, fc.nat(), (message, cut) => {
      const frame = written(message).subarray(LENGTH_BYTES)
      assert.throws(() => readDataMessage(frame.subarray(0, cut % frame.length)), Truncated)
    })
    fc.assert(holds, { numRuns: 1000 })
  })

  it('with entries is refused when truncated at any byte', () => {
    const frame = written({
      kind: 'fetched',
      id: 1,
      failed: undefined,
      last: false,
      place: segmentRefOf({ topicId: 'a'.repeat(32) as never, range: 1, segment: 2 }),
      entries: [entryOf(5, 0), entryOf(6, 30)],
    }).subarray(LENGTH_BYTES)
    for (let length = 0; length < frame.length; length++) {
      assert.throws(() => readDataMessage(frame.subarray(0, length)), Truncated)
    }
  })

  it('is refused after any single bit flipped', () => {
    const holds = fc.property(dataMessage, fc.nat(), (message, bit) => {
      const frame = flipped(written(message).subarray(LENGTH_BYTES), bit)
      assert.throws(() => readDataMessage(frame), Truncated)
    })
    fc.assert(holds, { numRuns: 2000 })
  })

  it('is refused when it has trailing bytes', () => {
    const holds = fc.property(dataMessage, fc.uint8Array({ minLength: 1 }), (message, more) => {
      const frame = Buffer.concat([written(message).subarray(LENGTH_BYTES), more])
      assert.throws(() => readDataMessage(frame), Truncated)
    })
    fc.assert(holds, { numRuns: 500 })
  })

  it('is refused when it is random bytes', () => {
    const holds = fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      assert.throws(() => readDataMessage(bytes), Truncated)
    })
    fc.assert(holds, { numRuns: 1000 })
  })

  it('with a valid checksum and a random body is decoded or refused as malformed', () => {
    const holds = fc.property(
      fc.uint8Array({ maxLength: 100 }),
      dataMessage,
      fc.nat(0xffff_ffff),
      (bytes, { kind }, count) => {
        const given = { count, bytes: 0, pieces: [] }
        const [frame] = frameOf(DATA_HEADERS[kind].tag, (w) => w.raw(bytes), given)
        unlessTruncated(() => readDataMessage((frame as Uint8Array).subarray(LENGTH_BYTES)))
      },
    )
    fc.assert(holds, { numRuns: 2000 })
  })
})

describe('entries in a data port frame', () => {
  const at = segmentRefOf({ topicId: 'a'.repeat(32) as never, range: 1, segment: 2 })
  const append = { channel: 1, highWatermark: 4 }

  it('match their declared size, with large batches shared and small ones copied', () => {
    const holds = fc.property(load, ({ entries, place }) => {
      const encoded = encodeEntries(place ?? at, entries)
      assert.equal(encoded.count, entries.length)
      assert.equal(
        encoded.pieces.reduce((sum, piece) => sum + piece.length, 0),
        encoded.bytes,
      )
      for (const { batch } of entries) {
        assert.equal(encoded.pieces.includes(batch), batch.length >= 4096)
      }
    })
    fc.assert(holds)
  })

  it('are refused when the batch is damaged and its envelope is not', () => {
    const entry = entryOf(3, 200)
    const batch = flipped(entry.batch, 8 * 100)
    const frame = appendFrame(append, encodeEntries(at, [{ ...entry, batch }]))
    const bytes = Buffer.concat(frame).subarray(LENGTH_BYTES)
    assert.throws(() => readDataMessage(bytes), /batch of entry 3 does not match/)
  })

  it('are refused when the batch and envelope lengths differ', () => {
    const batch = batchOf(50)
    const longer = Buffer.concat([batch, new Uint8Array(3)])
    for (const wrong of [longer, batch.subarray(0, 40)]) {
      const frame = appendFrame(append, encodeEntries(at, [{ ...entryOf(3, 0), batch: wrong }]))
      const bytes = Buffer.concat(frame).subarray(LENGTH_BYTES)
      assert.throws(() => readDataMessage(bytes), /does not match its length field/)
    }
  })

  it('are refused when they belong to different segments', () => {
    const holds = fc.property(key, (other) => {
      const one = encodeEntries(at, [entryOf(3, 9)])
      const two = encodeEntries(segmentRefOf(other), [entryOf(4, 9)])
      const both = {
        count: 2,
        bytes: one.bytes + two.bytes,
        pieces: [...one.pieces, ...two.pieces],
      }
      const bytes = Buffer.concat(appendFrame(append, both)).subarray(LENGTH_BYTES)
      assert.throws(() => readDataMessage(bytes), /entry 4 belongs to a different segment/)
    })
    fc.assert(holds, { numRuns: 20 })
  })

  it('are refused as truncated when the frame declares the wrong count', () => {
    const one = encodeEntries(at, [entryOf(3, 9)])
    for (const count of [0, 2, 0xffff_ffff]) {
      const bytes = Buffer.concat(appendFrame(append, { ...one, count })).subarray(LENGTH_BYTES)
      assert.throws(() => readDataMessage(bytes), Truncated)
    }
    const word = Buffer.concat(frameOf(DATA_HEADERS.acks.tag, (w) => w.u32(0), one)).subarray(
      LENGTH_BYTES,
    )
    assert.throws(() => readDataMessage(word), /unexpected entries in acks/)
  })
})

it('a data port message with a malformed staging token is refused, as tokens become file names', () => {
  const of = { topicId: topicId('0'.repeat(32)), range: 0, segment: 1 }
  for (const token of ['a'.repeat(300), '../../x', 'a\0b']) {
    const open = { kind: 'open', channel: 1, key: of, token, end: 0, highWatermark: 0 } as const
    assert.throws(() => readDataMessage(written(open).subarray(4)), Truncated)
  }
})

it('a large reply has the same bytes, although its body is not copied', () => {
  for (const failed of [false, true]) {
    const body = Uint8Array.from({ length: 5000 }, (_, i) => i)
    const reply = { kind: 'reply', id: 2 ** 40 + 7, failed, body } as const
    assert.ok(replyFrame(reply).includes(body))
    assert.deepEqual(Buffer.concat(replyFrame(reply)), Buffer.concat(dataFrame(reply)))
  }
})
