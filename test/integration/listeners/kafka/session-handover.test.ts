// The sessions of a Kafka group's members while its coordinator moves.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forEachConcurrently } from '../../../../src/base/concurrently.ts'
import { GROUP_LEADERSHIP_CHECK_MS } from '../../../../src/broker/groups/timings.ts'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { addUser, groupGrant, topicGrant } from '../../../support/access.ts'
import type { RawClient } from '../../../support/kafka/raw-client.ts'
import { coordinatorFor, groupId, RawConsumer } from '../../../support/kafka/raw-consumer.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { repeating } from '../../../support/repeating.ts'
import { KAFKA_CLUSTER, kafkaListener, SECURED_CROWD } from '../../../support/setups.ts'
import { simulate, type TestSetup, timed } from '../../../support/simulate.ts'
import { connectAs } from '../../auth/kafka-support.ts'
import { startApp } from '../../groups/support.ts'
import { connectTo } from './support.ts'

const SESSION_MS = 45_000
const GRACE_MS = 5000
/** The moves themselves, which do not count towards a session. */
const MOVES_MS = 500
const KINDS = ['classic', 'static classic', 'consumer', 'static consumer'] as const

type Heartbeat = (coordinator: RawClient) => Promise<string | undefined>

async function join(
  client: RawClient,
  kind: (typeof KINDS)[number],
  group: string = groupId,
  consumerId: string = 'member',
): Promise<Heartbeat> {
  const instanceId = kind.startsWith('static') ? 'one' : null
  if (kind.endsWith('consumer')) {
    const member = new RawConsumer(client, consumerId, { instanceId })
    assert.equal(await member.beat(), 'NONE')
    return (coordinator) => Object.assign(member, { client: coordinator }).beat()
  }
  const identity = { groupId: group, groupInstanceId: instanceId }
  const protocol = { protocolType: 'consumer', protocols: [{ name: 'range' }] }
  const request = { ...identity, ...protocol, sessionTimeoutMs: SESSION_MS }
  const { memberId, generationId } = await client.call(JOIN_GROUP, request, instanceId ? 5 : 3)
  const member = { ...identity, memberId, generationId }
  assert.equal((await client.call(SYNC_GROUP, member, 3)).errorCode, 0)
  return async (coordinator) => errorName((await coordinator.call(HEARTBEAT, member, 3)).errorCode)
}

async function coordinatorOf(cluster: Cluster, group: string = groupId): Promise<number> {
  const partition = groupPartition(group)
  const range = (await cluster.admin.describeTopic(OFFSETS_TOPIC)).ranges.findLast(
    ({ firstPartition, endPartition }) => firstPartition <= partition && partition < endPartition,
  )
  return cluster.indexOf(range?.segments.at(-1)?.replicas[0])
}

async function connectToCoordinator(cluster: Cluster): Promise<RawClient> {
  return connectTo(cluster, cluster.broker(await coordinatorOf(cluster)).client.host)
}

/** A rolling restart's step. */
async function restartCoordinator(cluster: Cluster): Promise<void> {
  const broker = await coordinatorOf(cluster)
  await cluster.stop(broker)
  await cluster.start(broker)
}

/** Moves the coordinator without a stop. */
async function move(cluster: Cluster): Promise<void> {
  const broker = await coordinatorOf(cluster)
  const { nodeId } = cluster.broker(broker)
  await cluster.admin.setBrokerRole(nodeId, 'draining')
  await cluster.until('the move', async () => (await coordinatorOf(cluster)) !== broker)
  await cluster.admin.setBrokerRole(nodeId, 'member')
}

function expired({ logs }: Cluster): number {
  return logs.filter(({ message }) => message.endsWith('Kafka group: session timeout')).length
}

function untilExpired(cluster: Cluster, count: number = 1): Promise<number> {
  return timed(cluster, () => cluster.until('the expiry', () => expired(cluster) >= count, 200_000))
}

function assertNear(ms: number, expectedMs: number, slackMs: number = MOVES_MS): void {
  assert.ok(ms >= expectedMs - 50 && ms <= expectedMs + slackMs, `expired after ${ms} ms`)
}

/** Coordinators move only when the test moves them. */
const REPLICATED: TestSetup = { settings: { defaultReplicationFactor: 3, autoBalance: false } }

/** Makes a classic group of one member for each name. */
async function joinAll(cluster: Cluster, groups: readonly string[]): Promise<void> {
  await coordinatorFor(cluster)
  for (const partition of new Set(groups.map(groupPartition))) {
    const names = groups.filter((group) => groupPartition(group) === partition)
    const { host } = cluster.broker(await coordinatorOf(cluster, names[0])).client
    await forEachConcurrently(names, 50, async (group) => {
      const client = await connectTo(cluster, host)
      await join(client, 'classic', group)
      client.socket.destroy()
    })
  }
}

const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `g${i}`)

test('a dead member gets one session after a fail-over, and one grace when the broker returns [long]', (t) =>
  simulate(KAFKA_CLUSTER, REPLICATED, { settings: { autoBalance: true } }, async (cluster) => {
    const groups = namesOf(12)
    await joinAll(cluster, groups)
    const coordinators = () => Promise.all(groups.map((group) => coordinatorOf(cluster, group)))
    const crashed = await coordinatorOf(cluster, groups[0])
    cluster.kill(crashed)
    const expiry = untilExpired(cluster, groups.length)
    const failOverMs = await timed(cluster, () =>
      cluster.until('the fail-over', async () => !(await coordinators()).includes(crashed)),
    )
    await cluster.sleep(21_000 - failOverMs)
    await cluster.start(crashed)
    await cluster.until('a move back', async () => (await coordinators()).includes(crashed))
    const ms = await expiry
    t.diagnostic(
      `expired after ${Math.round(ms)} ms, with a fail-over of ${Math.round(failOverMs)} ms`,
    )
    // If the balancer moves a group that has failed over, its session began when it was loaded.
    assertNear(ms, SESSION_MS + GRACE_MS, failOverMs + GROUP_LEADERSHIP_CHECK_MS + MOVES_MS)
  }))

for (const kind of KINDS) {
  const long = kind === 'classic' ? '' : ' [long]'
  test(`a dead ${kind} member gets one grace, however often its coordinator moves or restarts${long}`, () =>
    simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
      await join(await coordinatorFor(cluster), kind)
      const expiry = untilExpired(cluster)
      for (const step of [move, restartCoordinator, move, restartCoordinator]) {
        await cluster.sleep(7000)
        await step(cluster)
      }
      assertNear(await expiry, SESSION_MS + GRACE_MS)
    }))

  test(`a ${kind} member whose session was about to end has the grace after each move [long]`, () =>
    simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
      const heartbeat = await join(await coordinatorFor(cluster), kind)
      await cluster.sleep(SESSION_MS - 1000)
      for (let moves = 0; moves < 3; moves++) {
        await move(cluster)
        await cluster.sleep(GRACE_MS - 1000)
      }
      assert.equal(await heartbeat(await connectToCoordinator(cluster)), 'NONE')
      assertNear(await untilExpired(cluster), SESSION_MS)
    }))
}

test('moves without end keep a dead member for at most two sessions [long]', () =>
  simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
    await join(await coordinatorFor(cluster), 'classic')
    const expiry = untilExpired(cluster)
    const stop = repeating(() => move(cluster).then(() => cluster.sleep(2000)))
    assertNear(await expiry, 2 * SESSION_MS, 2000)
    await stop()
  }))

for (const kind of ['classic', 'consumer'] as const) {
  test(`a late handover does not shorten a session that a ${kind} member has renewed [long]`, (t) =>
    simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
      const held: (() => void)[] = []
      const call: PeerCalls['call'] = Reflect.get(PeerCalls.prototype, 'call')
      t.mock.method(
        PeerCalls.prototype,
        'call',
        async function (this: PeerCalls, ...args: Parameters<typeof call>) {
          if (args[1].name === 'kafkaGroups.handOver')
            await new Promise<void>((go) => held.push(go))
          return await call.apply(this, args)
        },
      )
      const heartbeat = await join(await coordinatorFor(cluster), kind)
      await cluster.sleep(40_000)
      await move(cluster)
      assert.equal(await heartbeat(await connectToCoordinator(cluster)), 'NONE')
      assert.equal(held.length, 1)
      held[0]?.()
      assertNear(await untilExpired(cluster), SESSION_MS)
    }))
}

test('a coordinator that was paused and replaced hands nothing over [long]', () =>
  simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
    await join(await coordinatorFor(cluster), 'classic')
    await cluster.sleep(20_000)
    const paused = await coordinatorOf(cluster)
    cluster.machine(paused).pause(10_000, false)
    assert.ok((await untilExpired(cluster)) >= SESSION_MS)
  }))

test('the sessions of thousands of groups move with their coordinator [long]', () =>
  simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
    const groups = namesOf(100_000)
      .filter((name) => groupPartition(name) === groupPartition(groupId))
      .slice(0, 2000)
    await joinAll(cluster, groups)
    const expiry = untilExpired(cluster, groups.length)
    await cluster.sleep(20_000)
    const movedMs = await timed(cluster, () => move(cluster))
    assert.ok(movedMs < 1000, `the move took ${movedMs} ms`)
    assertNear(await expiry, SESSION_MS + GRACE_MS)
  }))

test("a native group's member evicts a dead peer on time, whatever moves in between [long]", (t) =>
  simulate(KAFKA_CLUSTER, REPLICATED, async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 2 } })
    const options = { sessionTimeoutMs: SESSION_MS }
    const [dead, live] = [startApp(cluster, options), startApp(cluster, options)]
    const owns = (count: number) => () => live.consumer.assignment().length === count
    await cluster.until(
      'the assignment',
      () => owns(1)() && dead.consumer.assignment().length === 1,
    )
    dead.process.kill()
    const eviction = timed(cluster, () => cluster.until('the eviction', owns(2), 200_000))
    for (const broker of [0, 1, 2]) {
      await cluster.sleep(9000)
      await cluster.stop(broker)
      await cluster.start(broker)
    }
    t.diagnostic(`evicted after ${Math.round(await eviction)} ms`)
    assertNear(await eviction, SESSION_MS - 1000, GRACE_MS)
  }))

/** Classic members that join together get the same generation. */
const ONE_REBALANCE: TestSetup = {
  settings: (broker) => ({ kafka: kafkaListener(broker, { initialRebalanceDelayMs: 1000 }) }),
}

for (const kind of ['classic', 'consumer'] as const) {
  test(`of 80 ${kind} members with their own users, only the dead half expires across moves [long]`, () =>
    simulate(KAFKA_CLUSTER, REPLICATED, SECURED_CROWD, ONE_REBALANCE, async (cluster) => {
      await cluster.admin.createTopic('t', { policy: { partitions: 80 } })
      const users = namesOf(80)
      for (const user of users)
        await addUser(cluster, user, topicGrant('consume', 't'), groupGrant('consume', groupId))
      await addUser(cluster, 'stranger', groupGrant('consume', 'other'))
      await (await connectAs(cluster, 'admin', brokerHost(0))).call(
        FIND_COORDINATOR,
        { key: groupId },
        0,
      )
      await cluster.sleep(1000)
      const connectAll = async (names: readonly string[]): Promise<RawClient[]> => {
        const { host } = cluster.broker(await coordinatorOf(cluster)).client
        const clients: RawClient[] = []
        for (const name of names) clients.push(await connectAs(cluster, name, host))
        return clients
      }
      const heartbeats = await Promise.all(
        (await connectAll(users)).map((client, i) => join(client, kind, groupId, users[i])),
      )
      const beat = async (from: number, names: readonly string[]) => {
        const clients = await connectAll(names)
        return new Set(
          await Promise.all(clients.map(async (client, i) => heartbeats[from + i]?.(client))),
        )
      }
      const expiries = Promise.all([untilExpired(cluster), untilExpired(cluster, 40)])
      for (const step of [move, restartCoordinator, move, restartCoordinator]) {
        await cluster.sleep(7000)
        await step(cluster)
        await cluster.sleep(500)
        assert.deepEqual(await beat(0, users.slice(0, 40)), new Set(['NONE']))
        // These must not renew the session of a dead member.
        assert.deepEqual(await beat(40, ['stranger']), new Set(['GROUP_AUTHORIZATION_FAILED']))
      }
      for (const ms of await expiries) assertNear(ms, SESSION_MS + GRACE_MS)
      await cluster.sleep(GRACE_MS)
      assert.equal(expired(cluster), 40)
    }))
}
