// What the rigs share that assemble a Broker from parts, without a server around it.

import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { BackgroundBudget } from '../../../src/broker/common/background-budget.ts'
import { type BrokerOptions, REPLICATION_DEFAULTS } from '../../../src/broker/common/options.ts'
import { WallClocks } from '../../../src/broker/common/wall-clocks.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { MIB, POLICY_DEFAULTS } from '../../../src/model/topic/policy.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Compute } from '../../../src/ports/compute.ts'
import type { Random } from '../../../src/ports/random.ts'
import { simCompute } from '../../../src/sim/ports/compute.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../src/sim/ports/metrics.ts'
import { simCompactionWorker } from '../../../src/sim/ports/worker.ts'
import { defaultBudget } from './memory.ts'

/** Simulated ports, and the parts that need nothing else. */
export function baseParts(clock: Clock, random: Random, compute: Compute = simCompute) {
  const ports = {
    clock,
    random,
    compute,
    compactionWorker: simCompactionWorker(clock),
    log: simLog(),
    metrics: simMetrics(),
  }
  return {
    ports,
    memory: defaultBudget(clock),
    budget: new BackgroundBudget(ports),
    wallClocks: new WallClocks(ports),
  }
}

export function brokerOptions(nodeId: NodeId, changes: Partial<BrokerOptions>): BrokerOptions {
  return {
    nodeId,
    clusterId: 'cd'.repeat(16),
    displayName: 'test',
    version: '0',
    supportedLevel: CAPABILITIES.featureLevel,
    advertised: { host: '', port: 0 },
    others: () => [],
    hostLabel: 'test',
    rackLabel: '',
    shards: () => [],
    defaultPolicy: (replicationFactor) => ({
      ...POLICY_DEFAULTS,
      replicationFactor,
      minInsyncReplicas: 1,
    }),
    defaultReplicationFactor: 3,
    retentionCheckMs: 3_600_000,
    producerIdExpiryMs: 3_600_000,
    queuedProduceBytesMax: 4 * MIB,
    boot: 1,
    ...REPLICATION_DEFAULTS,
    ...changes,
  }
}
