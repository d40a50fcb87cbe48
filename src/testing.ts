// Real brokers for tests, on free ports and in temporary directories: one in the caller's process
// (`startBroker`), or a cluster of child processes (`startCluster`).
//
//   await using cluster = await startCluster({ brokers: 3 })
//   await using client = new EastGuard({ seeds: cluster.seeds })

/// <reference types="node" preserve="true" />

export { startBroker } from './app/broker/embedded.ts'
export type { TestBroker, TestBrokerOptions } from './app/broker/types.ts'
export { startCluster } from './app/test-cluster/cluster.ts'
export type {
  TestCluster,
  TestClusterBroker,
  TestClusterOptions,
} from './app/test-cluster/types.ts'
export type { TestTime } from './app/test-time/types.ts'
