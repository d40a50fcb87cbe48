// The encoding of ids, shared by all codecs. Any 16 bytes are a valid id.

import * as s from '../base/schema.ts'
import type { ClusterId, NodeId, TopicId } from './ids.ts'

export const ID_BYTES = 16

const ID: unknown = s.hex(ID_BYTES)

export const TOPIC_ID = ID as s.Schema<TopicId>
export const NODE_ID = ID as s.Schema<NodeId>
export const CLUSTER_ID = ID as s.Schema<ClusterId>
export const NODE_IDS = s.list(NODE_ID, { count: s.u8 })
