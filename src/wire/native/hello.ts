// HELLO negotiates the protocol version and must be a connection's first request. The broker picks
// the highest common version, or responds with UNSUPPORTED_VERSION and closes.

import * as s from '../../base/schema.ts'
import { OPERATION } from './operations.ts'

export const hello = {
  operation: OPERATION.HELLO,
  request: s.extensible(
    s.struct({
      versionMin: s.u8,
      versionMax: s.u8,
      clientName: s.text,
      /** Empty: any cluster. */
      clusterId: s.text,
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
    }),
  ),
}
export type HelloResponse = s.ValueOf<typeof hello.response>
