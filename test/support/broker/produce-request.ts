import { fromHex } from '../../../src/base/bytes.ts'
import {
  ACKS_ALL,
  KEY_HASH_MAX,
  type ProduceRequest,
  type ProduceSink,
} from '../../../src/broker/common/sinks.ts'

/** A request with acks=all, in slot 0. */
export function produceRequest(
  topicId: string,
  partition: number,
  batch: Uint8Array,
  sink: ProduceSink,
): ProduceRequest {
  return {
    topicIdBytes: fromHex(topicId),
    topicIdAt: 0,
    partition,
    batch,
    leastKeyHash: 0,
    greatestKeyHash: KEY_HASH_MAX,
    acks: ACKS_ALL,
    timeoutMs: 1000,
    deadline: 0,
    sink,
    slot: 0,
  }
}
