// DESCRIBE_USAGE returns each broker's share of the data.
//
//   request   empty
//   response  list { 16B node id │ u32 ranges led │ u32 open replicas │ i64 write bytes per second │
//                    i64 stored bytes, -1 if unknown }

import { readList, writeList } from '../../base/cursor.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import { readNodeId, writeId } from '../../model/id-bytes.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

const BROKER_BYTES = 40
const UNKNOWN = -1

export const describeUsage: Message<object, { readonly brokers: readonly BrokerUsage[] }> = {
  operation: OPERATION.DESCRIBE_USAGE,
  writeRequest: () => {},
  readRequest: () => ({}),
  writeResponse: (w, s) => {
    writeList(w, s.brokers, (_, b) => {
      writeId(w, b.nodeId)
      w.u32(b.rangesLed).u32(b.openReplicas)
      w.i64(b.writeBytesPerSecond).i64(b.storedBytes ?? UNKNOWN)
    })
  },
  readResponse: (r) => ({
    brokers: readList(r, BROKER_BYTES, () => ({
      nodeId: readNodeId(r),
      rangesLed: r.u32(),
      openReplicas: r.u32(),
      writeBytesPerSecond: r.i64(),
      storedBytes: ifKnown(r.i64()),
    })),
  }),
}

function ifKnown(bytes: number): number | undefined {
  return bytes === UNKNOWN ? undefined : bytes
}
