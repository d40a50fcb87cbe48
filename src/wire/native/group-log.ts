// GROUP_PUBLISH appends a message to a group's log. GROUP_WATCH waits for the group to change.
// Messages and snapshots are defined in model/group/membership-codec.ts.
//
//   publish request   text group │ i64 version │ i64 previous heartbeat │ message
//           response  i64 offset │ i64 member id │ update │ list { i64 member id │ i64 offset }
//   watch   request   text group │ i64 version
//           response  update
//   update            u8 0 │ snapshot,  or  u8 1 │ list { i64 offset │ message }

import { type ByteReader, type ByteWriter, readList, writeList } from '../../base/cursor.ts'
import type {
  GroupUpdate,
  PublishRequest,
  PublishResult,
  WatchRequest,
} from '../../model/group/membership.ts'
import {
  readGroupMessage,
  readGroupSnapshot,
  readHeartbeats,
  writeGroupMessage,
  writeGroupSnapshot,
  writeHeartbeats,
} from '../../model/group/membership-codec.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

export const groupPublish: Message<PublishRequest, PublishResult> = {
  operation: OPERATION.GROUP_PUBLISH,
  writeRequest: (w, q) => {
    writeGroupMessage(w.text(q.group).i64(q.version).i64(q.previousHeartbeat), q.message)
  },
  readRequest: (r) => ({
    group: r.text(),
    version: r.i64(),
    previousHeartbeat: r.i64(),
    message: readGroupMessage(r),
  }),
  writeResponse: (w, s) => {
    writeUpdate(w.i64(s.offset).i64(s.memberId), s.update)
    writeHeartbeats(w, s.silent)
  },
  readResponse: (r) => ({
    offset: r.u53(),
    memberId: r.i64(),
    update: readUpdate(r),
    silent: readHeartbeats(r),
  }),
}

export const groupWatch: Message<WatchRequest, GroupUpdate> = {
  operation: OPERATION.GROUP_WATCH,
  writeRequest: (w, q) => {
    w.text(q.group).i64(q.version)
  },
  readRequest: (r) => ({ group: r.text(), version: r.i64() }),
  writeResponse: writeUpdate,
  readResponse: readUpdate,
}

function writeUpdate(w: ByteWriter, update: GroupUpdate): void {
  w.bool('changes' in update)
  if ('changes' in update)
    writeList(w, update.changes, (_, { offset, message }) =>
      writeGroupMessage(w.i64(offset), message),
    )
  else writeGroupSnapshot(w, update)
}

function readUpdate(r: ByteReader): GroupUpdate {
  if (!r.bool()) return readGroupSnapshot(r)
  return { changes: readList(r, 17, () => ({ offset: r.u53(), message: readGroupMessage(r) })) }
}
