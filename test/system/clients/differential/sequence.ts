// One seeded sequence of requests, sent to both brokers in step.

import { type Prng, prng } from '../../../../src/base/prng.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/wire/kafka/messages/describe-configs.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../../src/wire/kafka/schema.ts'
import { within } from '../../../support/time.ts'
import { ALLOWED, type Difference } from './allowed.ts'
import { compare, type Ids, type Struct } from './compare.ts'
import type { Connections } from './connection.ts'

/** Both brokers have this id. */
export const BROKER = 1
export const TOPIC_RESOURCE = 2
/** Its retention.ms counts the waits for Kafka's metadata. */
export const MARKER_TOPIC = 'marker'

/** What the sequences of one run share. */
export interface Comparison {
  readonly kafka: Connections
  readonly eastguard: Connections
  readonly ids: Ids
  /** The versions that both brokers advertise, by API key. */
  readonly versions: Map<number, readonly number[]>
  /** How often each version of each API was sent, by `name version`. */
  readonly sent: Map<string, number>
  readonly allowedSeen: Set<unknown>
  /** The first example of each kind of difference that is not allowed. */
  readonly unexplained: Map<string, string>
  /** Whether an example includes the earlier requests of its sequence. */
  readonly showsHistory: boolean
  marker: number
}

export interface KnownTopic {
  readonly topicId: string
  readonly partitions: number
}

/** Ends a sequence, because the brokers' states may differ from here on. */
export class Diverged extends Error {}

const READ_ONLY = /^(Describe|List|Fetch|OffsetFetch|OffsetFor|Find|ApiV|Elect)/

export class Sequence {
  readonly seed: number
  readonly random: Prng
  /** As Kafka last described them. */
  readonly topics = new Map<string, KnownTopic>()
  private readonly shared: Comparison
  private readonly history: string[] = []

  constructor(shared: Comparison, seed: number) {
    this.shared = shared
    this.seed = seed
    this.random = prng(seed)
  }

  pick<const T>(items: readonly T[]): T {
    return items[this.random.below(items.length)] as T
  }

  chance(probability: number): boolean {
    return this.random.float() < probability
  }

  /** Mostly `usual`, and sometimes one of `others`. */
  mostly<const T, const U>(usual: T, ...others: readonly U[]): T | U {
    return this.chance(0.85) ? usual : this.pick(others)
  }

  /** One to `max` items. */
  some<T>(max: number, make: () => T): T[] {
    return Array.from({ length: 1 + this.random.below(max) }, make)
  }

  /** The names that this sequence may create. */
  get ownTopics(): string[] {
    return ['a', 'b', 'c', 'd'].map((name) => `s${this.seed}-${name}`)
  }

  get configTopic(): string {
    return `s${this.seed}-configs`
  }

  get transactionTopic(): string {
    return `s${this.seed}-transactions`
  }

  ownTopic(): string {
    return this.pick(this.ownTopics)
  }

  anyTopic(): string {
    const existing = this.topics.size > 0 ? this.pick([...this.topics.keys()]) : this.ownTopic()
    return this.mostly(existing, this.ownTopic(), this.ownTopic(), '', 'a b', '..', 'x'.repeat(250))
  }

  partitionOf(topic: string): number {
    const count = this.topics.get(topic)?.partitions ?? 1
    return this.mostly(this.random.below(count), count, -1, 0)
  }

  /** The least used of the common versions, from `least` to `most`. */
  version(api: ApiSchema, least: number = 0, most: number = api.versions[1]): number {
    const { versions, sent } = this.shared
    const usable = (versions.get(api.key) ?? []).filter(
      (version) => version >= least && version <= most,
    )
    return usable.find((version) => !sent.has(`${api.name} ${version}`)) ?? this.pick(usable)
  }

  /** Sends the request to both brokers, compares the responses and resolves with Kafka's. */
  async ask<A extends ApiSchema>(
    api: A,
    request: NoInfer<Encodable<A['request']>>,
    version: number = this.version(api),
  ): Promise<Decoded<A['response']> | undefined> {
    const { kafka, eastguard, ids, sent, allowedSeen, unexplained } = this.shared
    const name = `${api.name} ${version}`
    sent.set(name, (sent.get(name) ?? 0) + 1)
    const [expected, actual] = await Promise.all([
      kafka.call(api, version, request),
      eastguard.call(api, version, ids.translate(request)),
    ])
    if (/^(CreateTopics|Metadata)$/.test(api.name)) await this.learnEpochs()
    const exchange = `${name} ${show(request)}\n    Kafka:     ${show(expected)}\n    EastGuard: ${show(actual)}`
    let hasDiverged = false
    for (const mismatch of compare(ids, expected, actual)) {
      const difference: Difference = {
        api: api.name,
        version,
        request: request as Struct,
        ...mismatch,
      }
      const allowed = ALLOWED.find(({ matches }) => matches(difference))
      if (allowed !== undefined) {
        allowedSeen.add(allowed)
        continue
      }
      const { path, kafka: a, eastguard: b } = mismatch
      const isOutcome = path === '' || path.endsWith('errorCode')
      const kind = `${api.name} ${path}${isOutcome ? ` ${show(a, 8)} ${show(b, 8)}` : ''}`
      const before = this.shared.showsHistory ? this.history : []
      const example = [
        `seed ${this.seed}: ${path} is ${show(a, 200)} in Kafka, but ${show(b, 200)}`,
        ...before,
        exchange,
      ]
      if (!unexplained.has(kind)) unexplained.set(kind, example.join('\n  '))
      hasDiverged ||= isOutcome && (!a || !b) && !READ_ONLY.test(api.name)
    }
    this.history.push(exchange)
    if (hasDiverged) throw new Diverged()
    return expected
  }

  private async learnEpochs(): Promise<void> {
    const response = await this.shared.eastguard.call(METADATA, 12, { topics: null })
    for (const { name, topicId, partitions } of response?.topics ?? [])
      this.shared.ids.learnEpoch(name, topicId, partitions[0]?.leaderEpoch ?? 1)
  }

  /** Sends a request to each broker, without comparing, until both responses satisfy `holds`. */
  async until<A extends ApiSchema>(
    api: A,
    request: NoInfer<Encodable<A['request']>>,
    holds: (response: Decoded<A['response']>) => boolean,
  ): Promise<void> {
    for (const broker of [this.shared.kafka, this.shared.eastguard])
      await poll(broker, api, request, holds)
  }

  /**
   * Kafka's controller responds before its broker has applied a change. The broker has applied it
   * whole once it shows a change that was made after it showed the next one.
   */
  async settle(): Promise<void> {
    const resource = { resourceType: TOPIC_RESOURCE, resourceName: MARKER_TOPIC }
    for (let round = 0; round < 2; round++) {
      const value = String(++this.shared.marker)
      const configs = [{ name: 'retention.ms', value }]
      await this.shared.kafka.call(INCREMENTAL_ALTER_CONFIGS, 1, {
        resources: [{ ...resource, configs }],
      })
      const resources = [{ ...resource, configurationKeys: ['retention.ms'] }]
      await poll(
        this.shared.kafka,
        DESCRIBE_CONFIGS,
        { resources },
        ({ results }) => results[0]?.configs[0]?.value === value,
      )
    }
  }
}

async function poll<A extends ApiSchema>(
  broker: Connections,
  api: A,
  request: Encodable<A['request']>,
  holds: (response: Decoded<A['response']>) => boolean,
): Promise<void> {
  let response: Decoded<A['response']> | undefined
  const what = (): string => `${api.name} ${show(request)} still returns ${show(response)}`
  const isDone = async (): Promise<boolean> => {
    response = await broker.call(api, api.versions[1], request)
    return response !== undefined && holds(response)
  }
  await within(60_000, what, isDone, 5)
}

function show(value: unknown, charsMax: number = 900): string {
  const short = (_key: string, item: unknown): unknown => {
    if (item instanceof Uint8Array) return `${item.length} bytes`
    return typeof item === 'string' && item.length > 120 ? `${item.slice(0, 120)}...` : item
  }
  return value === undefined
    ? 'nothing'
    : JSON.stringify(value, function (this: Struct, key) {
        return short(key, this[key])
      }).slice(0, charsMax)
}
