// COMPACT_TOPIC starts or polls a compaction. The first request has no offsets; later ones repeat
// those of the response.
//
//   request   16B topic id │ list i64 end offsets
//   response  u8 phase │ i64 bytes read │ i64 bytes total │ i64 sealed bytes │ list i64 end offsets

import { type ByteReader, type ByteWriter, Truncated, writeList } from '../../base/cursor.ts'
import { readTopicId } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { COMPACTION_PHASES, type CompactionStatus } from '../../model/topic/compaction.ts'
import { PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { type Message, readBounded } from './message.ts'
import { OPERATION } from './operations.ts'

type Offsets = Pick<CompactionStatus, 'endOffsets'>

export const compactTopic: Message<Offsets & { readonly topicId: TopicId }, CompactionStatus> = {
  operation: OPERATION.COMPACT_TOPIC,
  writeRequest: (w, q) => writeOffsets(w.hex(q.topicId), q),
  readRequest: (r) => ({ topicId: readTopicId(r), ...readOffsets(r) }),
  writeResponse(w, s) {
    w.u8(COMPACTION_PHASES.indexOf(s.phase)).i64(s.bytesRead).i64(s.bytesTotal).i64(s.sealedBytes)
    writeOffsets(w, s)
  },
  readResponse(r) {
    const phase = COMPACTION_PHASES[r.u8()]
    if (phase === undefined) throw new Truncated('unknown compaction phase')
    return {
      phase,
      bytesRead: r.i64(),
      bytesTotal: r.i64(),
      sealedBytes: r.i64(),
      ...readOffsets(r),
    }
  },
}

function writeOffsets(w: ByteWriter, { endOffsets }: Offsets): void {
  writeList(w, endOffsets, (_, offset) => void w.i64(offset))
}

function readOffsets(r: ByteReader): Offsets {
  return { endOffsets: readBounded(r, 8, PARTITIONS_MAX, 'partitions', () => r.i64()) }
}
