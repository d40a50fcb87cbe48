// DESCRIBE_CLUSTER returns the brokers and a health summary.
//
//   request   empty
//   response  text cluster id │ u32 topics │ u32 ranges │ u32 segments │ u32 shards │ u32 shards led │
//             u32 ranges under-replicated │ u32 ranges unavailable │ list issue │ list broker
//   issue     text topic │ u32 range │ i64 segment │ u8 kind: 0 under-replicated, 1 unavailable │ text why
//   broker    16B node id │ u32 number │ text name │ text host │ u16 client port │ u8 state │ u8 role │ text host label │
//             text rack label │ u32 shards │ u32 leads │ text version │ i64 disk total │ i64 disk free │ bool disk full
//   state     0 alive, 1 suspect, 2 dead, 3 left       role   0 member, 1 draining, 2 removed
//
// Version and disk fields are empty or 0 if the responding broker does not know them.

import { toHex } from '../../base/bytes.ts'
import { readList, writeList } from '../../base/cursor.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import { MEMBER_STATES } from '../../model/cluster/swim.ts'
import { nodeId } from '../../model/ids.ts'
import { ISSUE_KINDS, NODE_ROLES } from '../../model/topic/metadata.ts'
import { type Message, readChoice } from './message.ts'
import { OPERATION } from './operations.ts'

export const describeCluster: Message<object, DescribeClusterResponse> = {
  operation: OPERATION.DESCRIBE_CLUSTER,
  writeRequest: () => {},
  readRequest: () => ({}),
  writeResponse: (w, s) => {
    w.text(s.clusterId).u32(s.topics).u32(s.ranges).u32(s.segments)
    w.u32(s.shards).u32(s.shardsLed)
    w.u32(s.underReplicated).u32(s.unavailable)
    writeList(w, s.issues, (_, { topic, range, segment, kind, why }) => {
      w.text(topic).u32(range).i64(segment).u8(ISSUE_KINDS.indexOf(kind)).text(why)
    })
    writeList(w, s.brokers, (_, b) => {
      w.hex(b.nodeId).u32(b.nodeNumber).text(b.displayName).text(b.host).u16(b.clientPort)
      w.u8(MEMBER_STATES.indexOf(b.state)).u8(NODE_ROLES.indexOf(b.role)).text(b.hostLabel)
      w.text(b.rackLabel)
      w.u32(b.shards).u32(b.leads)
      w.text(b.version).i64(b.diskTotalBytes).i64(b.diskFreeBytes).bool(b.diskFull)
    })
  },
  readResponse: (r) => ({
    clusterId: r.text(),
    topics: r.u32(),
    ranges: r.u32(),
    segments: r.u32(),
    shards: r.u32(),
    shardsLed: r.u32(),
    underReplicated: r.u32(),
    unavailable: r.u32(),
    issues: readList(r, 17, () => ({
      topic: r.text(),
      range: r.u32(),
      segment: r.i64(),
      kind: readChoice(r, ISSUE_KINDS, 'kind of issue'),
      why: r.text(),
    })),
    brokers: readList(r, 59, () => ({
      nodeId: nodeId(toHex(r.raw(16))),
      nodeNumber: r.u32(),
      displayName: r.text(),
      host: r.text(),
      clientPort: r.u16(),
      state: readChoice(r, MEMBER_STATES, 'state'),
      role: readChoice(r, NODE_ROLES, 'role'),
      hostLabel: r.text(),
      rackLabel: r.text(),
      shards: r.u32(),
      leads: r.u32(),
      version: r.text(),
      diskTotalBytes: r.i64(),
      diskFreeBytes: r.i64(),
      diskFull: r.bool(),
    })),
  }),
}
