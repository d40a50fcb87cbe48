// SCRUB: starts a scrub on the broker that is asked, or polls the one with the same id.
//
//   request   16B scrub id │ text topic (empty: all topics)
//   response  u8 phase │ u32 segments total │ u32 segments done │ i64 bytes total │
//             i64 bytes read │ u32 damaged │ u32 repaired │ u32 unchecked │ list finding
//   finding   text topic │ u32 range │ i64 segment │ u8 outcome │ text problem

import { toHex } from '../../base/bytes.ts'
import { readList, writeList } from '../../base/cursor.ts'
import { SCRUB_OUTCOMES, SCRUB_PHASES, type ScrubStatus } from '../../model/segment/scrub.ts'
import { type Message, readChoice } from './message.ts'
import { OPERATION } from './operations.ts'

export const SCRUB_ID_BYTES = 16
const FINDING_BYTES_MIN = 17

export interface ScrubRequest {
  /** Chosen by the client, in hexadecimal. */
  readonly scrubId: string
  readonly topic: string
}

export const scrub: Message<ScrubRequest, ScrubStatus> = {
  operation: OPERATION.SCRUB,
  writeRequest: (w, q) => {
    w.hex(q.scrubId).text(q.topic)
  },
  readRequest: (r) => ({ scrubId: toHex(r.raw(SCRUB_ID_BYTES)), topic: r.text() }),
  writeResponse: (w, s) => {
    w.u8(SCRUB_PHASES.indexOf(s.phase)).u32(s.segmentsTotal).u32(s.segmentsDone)
    w.i64(s.bytesTotal).i64(s.bytesRead).u32(s.damaged).u32(s.repaired).u32(s.unchecked)
    writeList(w, s.findings, (_, { topic, range, segment, outcome, problem }) => {
      w.text(topic).u32(range).i64(segment).u8(SCRUB_OUTCOMES.indexOf(outcome)).text(problem)
    })
  },
  readResponse: (r) => ({
    phase: readChoice(r, SCRUB_PHASES, 'scrub phase'),
    segmentsTotal: r.u32(),
    segmentsDone: r.u32(),
    bytesTotal: r.i64(),
    bytesRead: r.i64(),
    damaged: r.u32(),
    repaired: r.u32(),
    unchecked: r.u32(),
    findings: readList(r, FINDING_BYTES_MIN, () => ({
      topic: r.text(),
      range: r.u32(),
      segment: r.i64(),
      outcome: readChoice(r, SCRUB_OUTCOMES, 'scrub outcome'),
      problem: r.text(),
    })),
  }),
}
