// The memory that each Kafka request needs, by API name. An item is an array element at any depth.
// A test sends every API at its largest.

import { assert } from '../../base/assert.ts'
import type { RequestCost } from '../../broker/api.ts'
import type { ApiSchema } from '../../wire/kafka/schema.ts'

const SMALL: RequestCost = { itemBytes: 512 }
/** An item may fail with an error message of its own. */
const ITEMS: RequestCost = { itemBytes: 1024 }
const QUERY: RequestCost = { ...ITEMS, build: 'query' }
const REBALANCE: RequestCost = { ...SMALL, isPoll: true, build: 'encode' }

const KAFKA_COSTS: Readonly<Record<string, RequestCost>> = {
  Produce: ITEMS,
  Fetch: { ...ITEMS, isPoll: true },
  ListOffsets: ITEMS,
  OffsetForLeaderEpoch: ITEMS,
  InitProducerId: SMALL,
  AddPartitionsToTxn: ITEMS,
  AddOffsetsToTxn: SMALL,
  TxnOffsetCommit: ITEMS,
  EndTxn: SMALL,
  DescribeTransactions: QUERY,
  ListTransactions: QUERY,
  FindCoordinator: ITEMS,
  JoinGroup: REBALANCE,
  SyncGroup: REBALANCE,
  Heartbeat: SMALL,
  LeaveGroup: SMALL,
  ConsumerGroupHeartbeat: { ...SMALL, build: 'encode' },
  ConsumerGroupDescribe: QUERY,
  DescribeGroups: QUERY,
  ListGroups: QUERY,
  DeleteGroups: ITEMS,
  OffsetCommit: ITEMS,
  OffsetFetch: QUERY,
  OffsetDelete: ITEMS,
  Metadata: { ...ITEMS, build: 'encode' },
  DescribeTopicPartitions: { ...ITEMS, build: 'encode' },
  ListConfigResources: { ...SMALL, build: 'status' },
  DescribeCluster: SMALL,
  DescribeLogDirs: QUERY,
  DescribeQuorum: SMALL,
  DescribeProducers: QUERY,
  ElectLeaders: QUERY,
  AlterPartitionReassignments: ITEMS,
  ListPartitionReassignments: SMALL,
  // The response lists every config of every topic.
  CreateTopics: { itemBytes: 8192 },
  DescribeConfigs: { itemBytes: 16_384, build: 'encode' },
  DeleteTopics: ITEMS,
  DeleteRecords: ITEMS,
  CreatePartitions: ITEMS,
  AlterConfigs: ITEMS,
  IncrementalAlterConfigs: ITEMS,
  ApiVersions: SMALL,
  SaslHandshake: SMALL,
  SaslAuthenticate: SMALL,
  DescribeAcls: QUERY,
  CreateAcls: ITEMS,
  DeleteAcls: { ...ITEMS, build: 'encode' },
  DescribeClientQuotas: QUERY,
  AlterClientQuotas: ITEMS,
  DescribeUserScramCredentials: QUERY,
  AlterUserScramCredentials: ITEMS,
}

export function costOf({ name }: ApiSchema): RequestCost {
  const cost = KAFKA_COSTS[name]
  assert(cost !== undefined, `the Kafka API ${name} has no cost`)
  return cost
}
