import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../../src/base/prng.ts'
import { CODEC } from '../../../../../src/broker/groups/kafka/loaded-group.ts'
import { fromStored, toStored } from '../../../../../src/broker/groups/kafka/record.ts'
import { KafkaGroup } from '../../../../../src/core/kafka-group/kafka-group.ts'
import type { SubscribedTopic } from '../../../../../src/model/group/consumer-group.ts'
import { NEW_GROUP } from '../../../../../src/model/group/kafka-group.ts'
import type { StoredGroup } from '../../../../../src/model/group/offsets.ts'
import { topicId } from '../../../../../src/model/ids.ts'
import { encodeAssignment } from '../../../../../src/wire/kafka/consumer-protocol.ts'
import { KafkaWriter } from '../../../../../src/wire/kafka/primitives.ts'
import { seedCount } from '../../../../support/seed-count.ts'
import { joinRequest } from '../../../core/kafka-group/requests.ts'

const NAMES = ['a', 'b', 'c']

/** A cooperative member's metadata, which reports one topic's partitions as owned. */
function subscription(topics: readonly string[], owned: readonly number[]): Uint8Array {
  const w = new KafkaWriter().u16(1).i32(topics.length)
  for (const topic of topics) w.string(topic)
  w.i32(-1).i32(1).string('a').i32(owned.length)
  for (const partition of owned) w.i32(partition)
  return w.finish()
}

/** Calls `reached` with the group's protocol after each request. */
function run(seed: number, reached: (form: string) => void): void {
  const rng = prng(seed)
  const one = <T>(...items: T[]): T => items[rng.below(items.length)] as T
  const some = <T>(...items: T[]): T[] => items.filter(() => one(true, false))
  const newTopic = () => ({
    topicId: topicId(one('1', '2', '3').repeat(32)),
    partitions: one(1, 3, 4),
  })
  const topics = new Map<string, SubscribedTopic | undefined>(
    NAMES.map((name) => [name, newTopic()]),
  )
  const host = { codec: CODEC, lookUp: (name: string) => topics.get(name), onRemoved() {} }
  let now = 0
  let ids = 0
  let group = new KafkaGroup(NEW_GROUP, now, host)
  const partitions = () => some(-1, 0, 0, 1, 2, 9)
  const member = () => {
    const state = group.snapshot(true)
    const known = one<
      { memberId: string; groupInstanceId: string | null; epoch?: number } | undefined
    >(...state.members)
    const epoch = known?.epoch ?? ('generationId' in state ? state.generationId : 0)
    const other = {
      memberId: one('', 'x', '\ufeffx', `m${ids}`),
      groupInstanceId: one(null, null, '', 'i'),
    }
    const { memberId, groupInstanceId } =
      one(known, known, known && { ...known, groupInstanceId: other.groupInstanceId }, other) ??
      other
    return { group: 'g', memberId, groupInstanceId, generationId: epoch + one(0, 0, 0, 0, -1, 1) }
  }
  const join = () => {
    const metadata = () =>
      rng.below(10) === 0 ? rng.bytes(3) : subscription(some(...NAMES), partitions())
    const protocols = some('range', 'range', 'sticky').map((name) => ({
      name,
      metadata: metadata(),
    }))
    const settings = { rebalanceTimeoutMs: one(-1, 0, 5000), requiresMemberId: one(true, false) }
    group.join(joinRequest({ ...member(), ...settings, protocols }), `m${++ids}`, now, () => {})
  }
  const sync = () => {
    const assignments = group.snapshot().members.map(({ memberId }) => ({
      memberId,
      assignment: encodeAssignment(
        some(...NAMES).map((topic) => ({ topic, partitions: partitions() })),
      ),
    }))
    group.sync({ ...member(), protocolType: null, protocolName: null, assignments }, now, () => {})
  }
  const heartbeat = () => {
    const { generationId, ...identity } = member()
    const request = {
      ...joinRequest(identity),
      memberEpoch: one(generationId, generationId, generationId, 0, 0, -1, -2),
      rackId: null,
      topics: one(null, some(...NAMES)),
      pattern: one(null, '', '.*'),
      assignor: one(null, 'range' as const, 'uniform' as const),
      owned: one(null, [], [{ ...newTopic(), partitions: partitions() }]),
      isRetry: one(true, false),
      user: one('', 'u'),
      matchesOf: () => one(undefined, some(...NAMES)),
    }
    group.consumerHeartbeat(request, now)
  }
  const others = [
    () => group.heartbeat(member(), now),
    () => group.leave(some(member(), member()), now),
    () => group.checkCommit({ ...member(), offsets: [], mayHaveMemberEpoch: true }, now),
    () => group.tick((now += one(1, 1000, 4000))),
    () =>
      one(group.consumer, undefined)?.updateTopics(
        topics.set(one(...NAMES), one(undefined, newTopic())),
      ),
    () =>
      (group = new KafkaGroup(fromStored(toStored(group.snapshot()) as StoredGroup), now, host)),
  ]
  for (let step = 0; step < 400; step++) {
    // Stretches without the consumer protocol let a classic group form.
    const requests = step % 100 < 50 ? [join, sync] : [join, sync, heartbeat, heartbeat, heartbeat]
    one<() => unknown>(...requests, one(...others))()
    const state = group.snapshot()
    reached(
      'phase' in state
        ? state.phase
        : state.members.some(({ revoking }) => revoking.length > 0)
          ? 'revoking'
          : 'consumer',
    )
  }
}

test('arbitrary requests of both protocols fail no assertion, and reach every phase', () => {
  const forms = new Set<string>()
  for (let seed = 1; seed <= seedCount(1000, 40); seed++)
    assert.doesNotThrow(() => run(seed, (form) => forms.add(form)), `seed ${seed}`)
  assert.equal(forms.size, 6)
})
