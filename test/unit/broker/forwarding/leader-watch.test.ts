import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { sleep } from '../../../../src/base/timing.ts'
import { LeaderWatch } from '../../../../src/broker/forwarding/leader-watch.ts'
import { FAILOVER_WAIT_MS, VERDICT_WAIT_MS } from '../../../../src/broker/forwarding/timings.ts'
import type { MetadataListener } from '../../../../src/broker/metadata/types.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { BrokerCondition } from '../../../../src/model/cluster/condition.ts'
import { type NodeId, nodeId, topicId as toTopicId } from '../../../../src/model/ids.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'

const [A, B] = [nodeId('a'.repeat(32)), nodeId('b'.repeat(32))]
const topicId = toTopicId('1'.repeat(32))
const PARTITION = { topicId, partition: 0 }

function topicOn(replicas: readonly NodeId[]): Topic {
  const segments = [{ state: 'open', replicas }]
  return { topicId, active: [{ range: 0, firstPartition: 0, endPartition: 1, segments }] } as never
}

function rig(replicas: readonly NodeId[] = [A, B]) {
  const { clock } = simWorld(1)
  let topic = topicOn(replicas)
  let onChange: MetadataListener = () => {}
  let onBrokersChanged = (): void => {}
  const [down, silent, requestedAtMs] = [new Set<NodeId>(), new Set<NodeId>(), [] as number[]]
  const leaders = new LeaderWatch(new Scope(clock), {
    metadata: {
      watch: () => topic,
      onChange: (listener) => {
        onChange = listener
        return () => {}
      },
    },
    control: {
      isDown: (node) => down.has(node),
      conditionOf: (node) =>
        new BrokerCondition({
          health: down.has(node) ? 'down' : 'healthy',
          role: 'member',
          isSilent: silent.has(node),
        }),
      requestFailover: () => void requestedAtMs.push(clock.monotonic()),
      onBrokersChanged: (listener) => {
        onBrokersChanged = listener
        return () => {}
      },
    },
  })
  return {
    clock,
    leaders,
    silent,
    requestedAtMs,
    declareDown: (node: NodeId): void => {
      down.add(node)
      onBrokersChanged()
    },
    roll: (): void => {
      topic = topicOn([B, A])
      onChange([topicId], 0)
    },
    timed: async (work: () => Promise<unknown>): Promise<number> => {
      const startMs = clock.monotonic()
      await driven(clock, work)
      return clock.monotonic() - startMs
    },
  }
}

test('the waits for one range share a request for its fail-over, and repeat it until the roll', async () => {
  const { clock, leaders, declareDown, roll, requestedAtMs, timed } = rig()
  declareDown(A)
  clock.after(600, roll)
  assert.equal(await timed(() => Promise.all([1, 2, 3].map(() => leaders.settle(PARTITION)))), 600)
  await timed(() => sleep(clock, 1000))
  assert.deepEqual(requestedAtMs, [0, 250, 500])
})

test('a fail-over that is overdue is still requested, but delays no request', async () => {
  const { leaders, declareDown, requestedAtMs, timed, clock } = rig()
  declareDown(A)
  assert.equal(await timed(() => leaders.settle(PARTITION)), FAILOVER_WAIT_MS)
  await timed(() => sleep(clock, 1000))
  assert.equal(await timed(() => leaders.settle(PARTITION)), 0)
  assert.equal(requestedAtMs.at(-1), clock.monotonic())
})

test('nothing waits for a sole replica to fail over', async () => {
  const { leaders, declareDown, requestedAtMs, timed } = rig([A])
  declareDown(A)
  assert.equal(await timed(() => leaders.settleForClient(PARTITION)), 0)
  assert.deepEqual(requestedAtMs, [])
})

test('a lookup that comes just before the verdict waits for the roll, and briefly without one', async () => {
  const { clock, leaders, silent, declareDown, roll, timed } = rig()
  silent.add(A)
  assert.equal(await timed(() => leaders.settleForClient(PARTITION)), VERDICT_WAIT_MS)
  clock.after(5, () => declareDown(A))
  clock.after(80, roll)
  assert.equal(await timed(() => leaders.settleForClient(PARTITION)), 80)
})

test('a call is given up neither for a verdict alone nor for a planned move', async () => {
  for (const order of ['verdict first', 'move first']) {
    const { clock, leaders, declareDown, roll, timed } = rig()
    clock.after(order === 'verdict first' ? 10 : 20, () => declareDown(A))
    clock.after(order === 'move first' ? 10 : 20, roll)
    assert.equal(
      await timed(() => leaders.wait(leaders.failedOver(A, [PARTITION]), 100)),
      20,
      order,
    )
  }
})
