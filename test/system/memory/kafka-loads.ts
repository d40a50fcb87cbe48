// The largest requests of every Kafka API, generated from its schema: for each array, one request
// that fills it with the same valid item and one that fills it with distinct items.

import { costOf } from '../../../src/listeners/kafka/costs.ts'
import { HANDLERS } from '../../../src/listeners/kafka/requests.ts'
import { memoryLimits } from '../../../src/model/memory-limits.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { decodeHeader, measureRequest } from '../../../src/wire/kafka/frame.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_FETCH } from '../../../src/wire/kafka/messages/offset-fetch.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { ELEMENTS_MAX } from '../../../src/wire/kafka/primitives.ts'
import type { ApiSchema, StructSchema } from '../../../src/wire/kafka/schema.ts'
import { batchOf } from '../../support/broker/raw-client.ts'
import {
  bombBatch,
  type Fixture,
  FULL_PARTITIONS,
  headersBatch,
  MEMORY_BYTES,
  randomBatch,
} from './fixture.ts'
import type { Load } from './flood.ts'

const NAMES = /^(name|topic|topicNames|resourceName)$/
const GROUPS = /^(groupId|groupIds|groups|groupsNames|key|coordinatorKeys)$/
const TRANSACTIONAL_IDS = /^(transactionalId|transactionalIds|v3AndBelowTransactionalId)$/
const PARTITIONS = /^(index|partition|partitionIndex|partitions|partitionIndexes)$/
const VALUES: Record<string, unknown> = {
  acks: -1,
  timeoutMs: 60_000,
  maxWaitMs: 3_600_000,
  minBytes: 1,
  partitionMaxBytes: 2 ** 20,
  sessionTimeoutMs: 6000,
  protocolType: 'consumer',
  resourceType: 2,
  // Topics that exist are metadata, which the budget does not limit.
  validateOnly: true,
  allowAutoTopicCreation: false,
  includeSynonyms: true,
  numPartitions: 1,
  replicationFactor: 1,
  records: [batchOf(['x'])],
}

interface Filling {
  /** The names of the fields down to the array that is filled. */
  readonly path: readonly string[]
  readonly count: number
  readonly isDistinct: boolean
  readonly topic: { readonly name: string; readonly id: string }
}

function arrayPaths(schema: StructSchema): string[][] {
  return Object.entries(schema).flatMap(([name, field]) => {
    const [spec, struct = {}] = typeof field === 'string' ? [field] : field
    const inner = arrayPaths(struct).map((path) => [name, ...path])
    return spec.includes('[]') ? [[name], ...inner] : inner
  })
}

/** `index` numbers the distinct items, and is undefined elsewhere. */
function fieldValue(name: string, spec: string, { topic }: Filling, index?: number): unknown {
  const isText = spec.startsWith('string')
  if (isText && NAMES.test(name)) return index === undefined ? topic.name : `unknown-${index}`
  if (isText && GROUPS.test(name)) return index === undefined ? 'group' : `group-${index}`
  if (TRANSACTIONAL_IDS.test(name) && !spec.startsWith('string?'))
    return index === undefined ? 'id' : `id-${index}`
  if (PARTITIONS.test(name)) return index ?? 0
  if (name === 'topicId' && spec.includes('13+'))
    return index === undefined ? topic.id : index.toString(16).padStart(32, 'f')
  if (spec.includes('[]')) return isText ? String(index) : (index ?? 0)
  return VALUES[name]
}

function build(schema: StructSchema, filling: Filling, index?: number): object {
  const entries = Object.entries(schema).map(([name, field]) => {
    const [spec, struct] = typeof field === 'string' ? [field] : field
    if (!spec.includes('[]')) return [name, struct ? {} : fieldValue(name, spec, filling, index)]
    const [first, ...path] = filling.path
    if (name !== first && (filling.path.length > 0 || !name.startsWith('partition')))
      return [name, []]
    const item = (i?: number): unknown =>
      struct ? build(struct, { ...filling, path }, i) : fieldValue(name, spec, filling, i)
    if (name !== first || path.length > 0) return [name, [item()]]
    return [
      name,
      Array.from({ length: filling.count }, (_, i) => item(filling.isDistinct ? i : undefined)),
    ]
  })
  return Object.fromEntries(entries)
}

/** Fills the array as far as the broker's limits allow. */
function largest(api: ApiSchema, filling: Omit<Filling, 'count'>): Uint8Array {
  const frameOf = (count: number): Uint8Array =>
    requestFrame(api, api.versions[1], build(api.request, { ...filling, count }), 1)
  const sample = 100
  const { elements, textBytes } = measureRequest(api, decodeHeader(frameOf(sample).subarray(4)))
  const bytes = elements * costOf(api).itemBytes + 6 * textBytes
  const limit = memoryLimits(MEMORY_BYTES).decodedRequestBytes
  return frameOf(
    Math.floor(0.98 * sample * Math.min(limit / bytes, ELEMENTS_MAX / Math.max(sample, elements))),
  )
}

function generated(api: ApiSchema, { topics }: Fixture): Record<string, () => Uint8Array> {
  // Deleting a topic or a group that exists would spoil the other loads.
  const isDeletion = /^Delete(Topics|Groups)$/.test(api.name)
  const topic = { name: 'wide', id: topics.wide }
  const variants = arrayPaths(api.request).flatMap((path) =>
    (isDeletion ? [true] : [false, true]).map((isDistinct) => [
      `${isDistinct ? 'distinct' : 'repeated'} ${path.join('.')}`,
      () => largest(api, { path, isDistinct, topic }),
    ]),
  )
  const smallest = () =>
    requestFrame(
      api,
      api.versions[1],
      build(api.request, { path: ['none'], count: 0, isDistinct: false, topic }),
      1,
    )
  return { smallest, ...Object.fromEntries(variants) }
}

/** Requests whose cost comes from records or from stored state. */
function handwritten({ topics }: Fixture): Record<string, Record<string, () => Uint8Array>> {
  const produce = (count: number, batch: Uint8Array): Uint8Array => {
    const partitionData = Array.from({ length: count }, () => ({ index: 0, records: [batch] }))
    return requestFrame(
      PRODUCE,
      9,
      { acks: -1, timeoutMs: 60_000, topicData: [{ name: 'sink', partitionData }] },
      1,
    )
  }
  const partitions = Array.from({ length: FULL_PARTITIONS }, (_, partition) => ({
    partition,
    partitionMaxBytes: 2 ** 20,
  }))
  return {
    Produce: {
      'large batches': () => produce(74, randomBatch(1_000_000)),
      'compressed batches': () => produce(200, bombBatch()),
      headers: () => produce(200, headersBatch(30_000_000)),
    },
    Fetch: {
      records: () =>
        requestFrame(
          FETCH,
          13,
          { maxBytes: 50 * 2 ** 20, topics: [{ topicId: topics.full, partitions }] },
          1,
        ),
    },
    Metadata: { 'all topics': () => requestFrame(METADATA, 12, { topics: null }, 1) },
    OffsetFetch: {
      'all offsets': () => requestFrame(OFFSET_FETCH, 7, { groupId: 'group', topics: null }, 1),
    },
  }
}

export function kafkaLoads(fixture: Fixture): Load[] {
  const more = handwritten(fixture)
  return [...HANDLERS.values()].flatMap(({ api }) => {
    const variants = generated(api, fixture)
    const [main = 'smallest'] = Object.keys(variants).filter((name) => name.startsWith('distinct'))
    return Object.entries({ ...variants, ...more[api.name] }).map(([variant, requests]) => ({
      name: `${api.name}, ${variant}`,
      listener: 'kafka' as const,
      isExtra: variant in variants && variant !== main,
      requests,
    }))
  })
}
