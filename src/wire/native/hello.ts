// HELLO negotiates the protocol version and must be a connection's first request. The broker picks
// the highest common version, or responds with UNSUPPORTED_VERSION and closes.

import * as s from '../../base/schema.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import { OPERATION } from './operations.ts'

const NODES = s.list(NODE_ID)
/** Left out of the message while there are none. */
const LOST_BROKERS: s.Schema<readonly NodeId[] | undefined> = {
  minBytes: 0,
  write(w, nodes = []) {
    if (nodes.length > 0) NODES.write(w, nodes)
  },
  read: (r) => (r.left === 0 ? undefined : NODES.read(r)),
}
/** Left out of the message unless it is true, as it is by older clients. */
const WISH: s.Schema<true | undefined> = {
  minBytes: 0,
  write(w, wants) {
    if (wants === true) w.u8(1)
  },
  read: (r) => (r.left > 0 && r.u8() === 1 ? true : undefined),
}

export const hello = {
  operation: OPERATION.HELLO,
  request: s.extensible(
    s.struct({
      versionMin: s.u8,
      versionMax: s.u8,
      clientName: s.text,
      /** Empty: any cluster. */
      clusterId: s.text,
      wantsCloseNotice: s.omittable(WISH),
      /** Only together with `wantsCloseNotice`, whose byte comes first. */
      wantsReceipts: s.omittable(WISH),
    }),
  ),
  response: s.extensible(
    s.struct({
      version: s.u8,
      nodeId: s.text,
      clusterId: s.text,
      brokerVersion: s.text,
      frameBytesMax: s.u32,
      requestsInFlightMax: s.u32,
      /** The brokers that recoveries have given up. */
      lostBrokers: s.omittable(LOST_BROKERS),
    }),
  ),
}
export type HelloResponse = s.ValueOf<typeof hello.response>
