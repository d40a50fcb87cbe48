import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import type { Entry, Members } from '../../../../src/model/cluster/raft.ts'
import { readMessage, writeMessage } from '../../../../src/wire/peer/codec.ts'
import { ENTRIES, ENTRY, MEMBERS } from '../../../../src/wire/peer/entry.ts'
import { readNumber, writeNumber } from '../../../../src/wire/peer/fields.ts'
import { readRaft, writeRaft } from '../../../../src/wire/peer/raft.ts'
import type { PeerMessage } from '../../../../src/wire/peer/shards.ts'
import { fc } from '../../../support/fast-check.ts'
import { plain } from '../../../support/wire/native/messages.ts'
import {
  entry,
  FROM,
  members,
  peerMessage,
  raft,
  TO,
  whole,
} from '../../../support/wire/peer-arbitraries.ts'

function written<T>(write: (w: ByteWriter, value: T) => void, value: T): Uint8Array {
  const w = new ByteWriter(1)
  write(w, value)
  return w.finish().slice()
}

/** Reads all of the bytes. */
function reread<T>(read: (r: ByteReader) => T, bytes: Uint8Array): T {
  const r = new ByteReader(bytes)
  const value = read(r)
  r.done()
  return value
}

interface Codec<T> {
  readonly values: fc.Arbitrary<T>
  readonly write: (w: ByteWriter, value: T) => void
  readonly read: (r: ByteReader) => T
}

function codec<T>(given: Codec<T>): Codec<unknown> {
  return given as Codec<unknown>
}

const CODECS: Readonly<Record<string, Codec<unknown>>> = {
  'a number in a peer message': codec({ values: whole, write: writeNumber, read: readNumber }),
  'a Raft member list': codec({ values: members, write: MEMBERS.write, read: MEMBERS.read }),
  'a Raft log entry': codec({ values: entry, write: ENTRY.write, read: ENTRY.read }),
  'a Raft message': codec({
    values: raft,
    write: writeRaft,
    read: (r) => readRaft(r, FROM, TO),
  }),
  'a peer message': codec({
    values: peerMessage,
    write: writeMessage,
    read: (r) => readMessage(r, FROM, TO),
  }),
}

for (const [name, { values, write, read }] of Object.entries(CODECS)) {
  describe(name, () => {
    it('round-trips', () => {
      const holds = fc.property(values, (value) => {
        assert.deepEqual(plain(reread(read, written(write, value))), plain(value))
      })
      fc.assert(holds, { numRuns: 500 })
    })

    it('is refused when truncated at any point', () => {
      const holds = fc.property(values, fc.nat(), (value, cut) => {
        const bytes = written(write, value)
        assert.throws(() => reread(read, bytes.subarray(0, cut % bytes.length)), Truncated)
      })
      fc.assert(holds, { numRuns: 500 })
    })

    it('decodes or is refused as malformed for any bytes, and has a canonical encoding', () => {
      const damaged = fc
        .tuple(values, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 }))
        .map(([value, flips]) => {
          const bytes = written(write, value)
          for (const [at, byte] of flips) bytes[at % bytes.length] = byte
          return bytes
        })
      const holds = fc.property(fc.oneof(damaged, fc.uint8Array({ maxLength: 100 })), (bytes) => {
        let value: unknown
        try {
          value = reread(read, bytes)
        } catch (error) {
          assert.ok(error instanceof Truncated, String(error))
          return
        }
        assert.deepEqual([...written(write, value)], [...bytes])
      })
      fc.assert(holds, { numRuns: 2000 })
    })
  })
}

describe('peer message decoding', () => {
  it('copies commands and log entries instead of referencing the frame', () => {
    const data = Buffer.from('0123456789')
    const command: Entry = { index: 8, term: 3, payload: { kind: 'command', id: 'x', data } }
    const messages: PeerMessage[] = [
      { kind: 'propose', shard: 1, term: 3, proposer: 'x', number: 2, below: 1, command: data },
      { kind: 'feed', shard: 1, entries: [command] },
      {
        kind: 'raft',
        shard: 1,
        message: {
          kind: 'append',
          from: FROM,
          to: TO,
          term: 3,
          prevIndex: 7,
          prevTerm: 2,
          entries: [command],
          commit: 7,
          round: 1,
        },
      },
    ]
    for (const message of messages) {
      // A Buffer, as frames are: its own slice() is a view.
      const bytes = Buffer.from(written(writeMessage, message))
      const read = readMessage(new ByteReader(bytes), FROM, TO)
      bytes.fill(0xdd)
      assert.deepEqual(plain(read), plain(message))
    }
  })

  it('refuses an item count that exceeds the remaining bytes', () => {
    const many = new ByteWriter().u32(0xffff_ffff).raw(new Uint8Array(64)).finish()
    assert.throws(() => ENTRIES.read(new ByteReader(many)), /items declared/)
  })

  it('refuses Raft entries with a gap, a repeated index or the wrong first index', () => {
    const at = (index: number): Entry => ({ index, term: 1, payload: { kind: 'empty' } })
    const append = (prevIndex: number, indices: readonly number[]): unknown => {
      const head = { from: FROM, to: TO, term: 1, prevIndex, prevTerm: 1, commit: 0, round: 0 }
      const bytes = written(writeRaft, { kind: 'append', ...head, entries: indices.map(at) })
      return readRaft(new ByteReader(bytes), FROM, TO)
    }
    append(3, [4, 5, 6])
    assert.throws(() => append(2, [4, 5]), /expected entry 3, got 4/)
    for (const indices of [
      [4, 6],
      [4, 4],
    ]) {
      const bytes = written(ENTRIES.write, indices.map(at))
      assert.throws(() => ENTRIES.read(new ByteReader(bytes)), /expected entry 5/)
    }
  })

  it('refuses a snapshot chunk that extends past the total size', () => {
    const message: PeerMessage = {
      kind: 'feed-snapshot',
      shard: 0,
      index: 1,
      term: 1,
      members: { voters: [FROM], learners: [] },
      totalBytes: 10,
      offset: 7,
      bytes: new Uint8Array(4),
    }
    const bytes = written(writeMessage, message)
    assert.throws(
      () => readMessage(new ByteReader(bytes), FROM, TO),
      /chunk ends at 11, past the total of 10/,
    )
  })
})

describe('Raft log entries', () => {
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
  const group: Members = { voters: [FROM, TO], learners: [] }

  it('keep their on-disk byte layout', () => {
    const command: Entry = {
      index: 258,
      term: 3,
      payload: { kind: 'command', id: 'id', data: Uint8Array.of(9, 8) },
    }
    assert.equal(
      hex(written(ENTRY.write, command)),
      '0000000000000102' + '0000000000000003' + '01' + '00026964' + '000000020908',
    )
    assert.equal(
      hex(written(ENTRY.write, { index: 1, term: 1, payload: { kind: 'empty' } })),
      '0000000000000001' + '0000000000000001' + '00',
    )
    assert.equal(
      hex(
        written(ENTRY.write, {
          index: 1,
          term: 1,
          payload: { kind: 'members', id: '', members: group },
        }),
      ),
      `${'0000000000000001'.repeat(2)}02000002${FROM}${TO}00`,
    )
  })
})

describe('a Raft heartbeat', () => {
  it('takes under 20 bytes, even at a commit index of a billion', () => {
    const message: PeerMessage = {
      kind: 'raft',
      shard: 255,
      message: {
        kind: 'heartbeat',
        from: FROM,
        to: TO,
        term: 10_000,
        commit: 1_000_000_000,
        round: 1_000_000_000,
      },
    }
    assert.ok(written(writeMessage, message).length < 20)
  })
})
