import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DegradedBrokers } from '../../../../src/broker/common/degraded-brokers.ts'
import { BrokerStatusTracker } from '../../../../src/broker/coordinator/broker-status-tracker.ts'
import { ClusterDisks } from '../../../../src/broker/coordinator/placement/cluster-disks.ts'
import { reportIntervalMs } from '../../../../src/broker/coordinator/placement/load-reports.ts'
import { nodeId } from '../../../../src/model/ids.ts'
import { MemoryMetadata } from '../../../support/broker/memory-metadata.ts'

test('a stopping broker holds up disk balancing until the others have reported without it', () => {
  const metadata = new MemoryMetadata()
  const peer = { node: nodeId('2'.repeat(32)), hostLabel: '', rackLabel: '', boot: 1, alive: true }
  let nowMs = 0
  const brokers = new BrokerStatusTracker({
    seen: () => [{ ...peer }],
    nodes: () => new Map(),
    degraded: new DegradedBrokers(),
    isSilent: () => false,
    nowMs,
  })
  const ports = { clock: { monotonic: () => nowMs } }
  const disks = new ClusterDisks({ metadata, ports } as never, brokers)
  const after = (intervals: number) => {
    nowMs += intervals * reportIntervalMs(metadata.state)
    brokers.refresh(nowMs)
    disks.tick()
    return disks.isLosingBroker
  }
  assert.equal(after(1), false)
  brokers.markStopping(peer.node, 1)
  assert.equal(after(1), true)
  peer.alive = false
  assert.deepEqual([after(1), after(2), after(1)], [true, true, false])
})
