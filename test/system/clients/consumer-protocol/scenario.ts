// Three classic members are replaced one by one with members that use the consumer protocol
// (KIP-848), and back, while numbered records arrive. In between, their topics grow and their
// coordinator is killed.

import assert from 'node:assert/strict'
import type { Admin, EastGuard } from '../../../../src/index.ts'
import type { TestCluster, TestClusterBroker } from '../../../../src/testing.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { pause } from '../../../support/time.ts'
import { Connections } from '../differential/connection.ts'
import type { Harness, Program } from '../harness.ts'
import { checkHistory, eventsOf, type MemberEvent } from './history.ts'
import type { Client, Mode } from './members.ts'

const GROUP = 'readers'
const PATTERN = '^events-[0-9]+$'
const MEMBERS = 3
const TICK_MS = 200
const SESSION_MS = 15_000
export const CONSUMER_TIMING: Readonly<Record<string, number>> = {
  kafka_consumer_heartbeat_interval_ms: 500,
  kafka_consumer_session_timeout_ms: SESSION_MS,
}

/** A stable group, as its coordinator describes it. */
export interface GroupView {
  readonly coordinator: TestClusterBroker
  readonly type: 'classic' | 'consumer'
  readonly memberIds: readonly string[]
  /** The number of members that use the consumer protocol. */
  readonly converted: number
}

export async function stableGroup(
  cluster: TestCluster,
  groupId: string,
): Promise<GroupView | undefined> {
  for (const [index, coordinator] of cluster.brokers.entries()) {
    if (coordinator.pid === undefined) continue
    const broker = new Connections(cluster.kafkaBrokers[index] ?? '')
    const [consumer, classic] = await Promise.all([
      broker.call(CONSUMER_GROUP_DESCRIBE, 1, { groupIds: [groupId] }),
      broker.call(DESCRIBE_GROUPS, 5, { groups: [groupId] }),
    ]).finally(() => broker.close())
    const group = [consumer?.groups[0], classic?.groups[0]].find(
      (each) => each?.groupState === 'Stable',
    )
    if (group === undefined) continue
    return {
      coordinator,
      type: 'groupEpoch' in group ? 'consumer' : 'classic',
      memberIds: group.members.map(({ memberId }) => memberId).sort(),
      converted: group.members.filter((each) => 'memberType' in each && each.memberType === 1)
        .length,
    }
  }
  return undefined
}

export async function conversion(harness: Harness, client: Client, classic: Mode): Promise<void> {
  const { cluster, native } = await harness.startCluster({ config: CONSUMER_TIMING })
  await cluster.healthy()
  const run = new Run(harness, cluster, native, client)
  await run.createTopic('events-1', 6)
  await native.admin().createTopic('events-other', { policy: { partitions: 1 } })
  for (let i = 0; i < MEMBERS; i++) run.start(classic)
  await run.untilSettled(0)
  if (classic === 'cooperative' && client.addsAssignorData) {
    // The data is a member's previous assignment, so the first generation has none.
    await run.replaceOldest(classic, 0)
    await run.refuseConversion()
    await run.restartAll('eager')
  }
  for (let i = 1; i <= MEMBERS; i++) await run.replaceOldest('consumer', i)
  await run.createTopic('events-2', 3)
  await run.untilSettled(MEMBERS)
  await run.killCoordinator()
  await run.addPartitions('events-1', 8)
  await run.untilSettled(MEMBERS)
  for (let i = MEMBERS - 1; i >= 0; i--) await run.replaceOldest(classic, i)
  await run.finish()
}

class Run {
  private readonly harness: Harness
  private readonly cluster: TestCluster
  private readonly admin: Admin
  private readonly client: Client
  /** The last three are running. */
  private readonly members: Program[] = []
  /** The number of records of each TOPIC:PARTITION. Their values are 0, 1, 2 and so on. */
  private readonly sent = new Map<string, number>()
  private readonly sends: Promise<unknown>[] = []
  private readonly feeder: NodeJS.Timeout

  constructor(harness: Harness, cluster: TestCluster, native: EastGuard, client: Client) {
    this.harness = harness
    this.cluster = cluster
    this.admin = native.admin()
    this.client = client
    const producer = native.producer()
    this.feeder = setInterval(() => {
      for (const [name, count] of this.sent) {
        const [topic = '', partition] = name.split(':')
        const sent = producer.send({ topic, partition: Number(partition), value: `${count}` })
        // `finish` reports a failure.
        sent.catch(() => undefined)
        this.sends.push(sent)
        this.sent.set(name, count + 1)
      }
    }, TICK_MS)
    harness.cleanups.push(() => clearInterval(this.feeder))
  }

  async createTopic(topic: string, partitions: number): Promise<void> {
    console.log(`creating ${topic}`)
    await this.admin.createTopic(topic, { policy: { partitions, segmentMs: 5000 } })
    this.feed(topic, partitions)
  }

  async addPartitions(topic: string, partitions: number): Promise<void> {
    console.log(`adding partitions to ${topic}`)
    await this.admin.addPartitions(topic, partitions)
    this.feed(topic, partitions)
  }

  start(mode: Mode): void {
    const name = `${mode} member ${this.members.length + 1}`
    console.log(`starting ${name}`)
    const command = this.client.command(this.harness.brokers, PATTERN, GROUP, mode)
    this.members.push(this.harness.start(name, command))
  }

  /** As in Kafka, the new member fails and the group goes on. */
  async refuseConversion(): Promise<void> {
    const { harness, client } = this
    const { memberIds } = await this.untilSettled(0)
    const refused = harness.start(
      'refused member',
      client.command(harness.brokers, PATTERN, GROUP, 'consumer'),
    )
    refused.mayExit = true
    await harness.until('the new member fails', () => refused.exit !== undefined)
    assert.match(refused.stderr, /The group id does not exist/)
    assert.deepEqual((await this.untilSettled(0)).memberIds, memberIds)
  }

  async restartAll(mode: Mode): Promise<void> {
    for (const member of this.members.slice(-MEMBERS)) await this.harness.stop(member)
    for (let i = 0; i < MEMBERS; i++) this.start(mode)
    await this.untilSettled(0)
  }

  async replaceOldest(mode: Mode, converted: number): Promise<void> {
    await this.harness.stop(this.members.at(-MEMBERS) ?? assert.fail())
    this.start(mode)
    await this.untilSettled(converted)
  }

  /** Waits until the group is stable, and every member and partition has had a new record. */
  async untilSettled(converted: number): Promise<GroupView> {
    const type = converted === 0 ? 'classic' : 'consumer'
    let group: GroupView | undefined
    await this.harness.until(`the ${type} group has ${converted} converted members`, async () => {
      group = await stableGroup(this.cluster, GROUP)
      return (
        group?.type === type && group.converted === converted && group.memberIds.length === MEMBERS
      )
    })
    const before = new Map(this.sent)
    await this.harness.until('every member and partition has new records', () => {
      const fresh = this.events().filter(
        ({ kind, partition, value }) =>
          kind === 'record' && Number(value) >= (before.get(partition) ?? 0),
      )
      return (
        new Set(fresh.map(({ partition }) => partition)).size === before.size &&
        new Set(fresh.map(({ member }) => member)).size === MEMBERS
      )
    })
    return group ?? assert.fail()
  }

  /** Neither its death nor its return may be visible in a member's callbacks. */
  async killCoordinator(): Promise<void> {
    const callbacks = (): MemberEvent[] => this.events().filter(({ kind }) => kind !== 'record')
    const { coordinator, memberIds } = await this.untilSettled(MEMBERS)
    const before = callbacks()
    console.log(`killing the coordinator, ${coordinator.name}`)
    await coordinator.kill()
    await this.untilSettled(MEMBERS)
    await this.untilCommitted()
    // A member that has not found the new coordinator would be removed by now.
    await pause(SESSION_MS)
    assert.deepEqual((await this.untilSettled(MEMBERS)).memberIds, memberIds)
    assert.deepEqual(callbacks(), before)
    console.log('restarting it')
    await coordinator.restart()
    await this.cluster.healthy()
    await this.untilCommitted()
    assert.deepEqual((await this.untilSettled(MEMBERS)).memberIds, memberIds)
    assert.deepEqual(callbacks(), before)
  }

  async finish(): Promise<void> {
    clearInterval(this.feeder)
    await Promise.all(this.sends)
    await this.untilCommitted()
    const events = this.events()
    try {
      checkHistory(events, this.sent)
    } catch (error) {
      for (const { name, stderr } of this.members.slice(0, -MEMBERS))
        console.log(`== ${name}\n${stderr}`)
      throw error
    }
    const revoked = events.filter(({ kind }) => kind === 'revoked').length
    console.log(`${this.sends.length} records read once each, across ${revoked} revocations`)
  }

  private untilCommitted(): Promise<void> {
    const sent = [...this.sent]
    return this.harness.until('the group has committed the input so far', async () => {
      const { partitions } = await this.admin.describeGroup(GROUP)
      const offsets = new Map(
        partitions.map(({ topic, partition, committed }) => [`${topic}:${partition}`, committed]),
      )
      return sent.every(([name, count]) => (offsets.get(name) ?? 0) >= count)
    })
  }

  private feed(topic: string, partitions: number): void {
    for (let partition = 0; partition < partitions; partition++)
      this.sent.set(`${topic}:${partition}`, this.sent.get(`${topic}:${partition}`) ?? 0)
  }

  private events(): MemberEvent[] {
    return eventsOf(this.members)
  }
}
