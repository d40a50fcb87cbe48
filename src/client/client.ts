// The client: a connection pool shared by producers, consumers and admin calls. Connects lazily.

import * as z from 'zod'
import { ADDRESS_FORM, parseAddress } from '../base/address.ts'
import { EastGuardError } from '../base/errors.ts'
import { shortLabel } from '../model/cluster/label.ts'
import type { Address } from '../ports/streams.ts'
import { clusterAccess } from './admin/access.ts'
import type { Access } from './admin/access-api.ts'
import { ClusterAdmin } from './admin/admin.ts'
import type {
  Admin,
  Bytes,
  CallOptions,
  Client,
  ClientOptions,
  CloseOptions,
  Consumer,
  ConsumerOptions,
  Data,
  KeyInputOf,
  KeyOf,
  Producer,
  ProducerOptions,
  TopicDefinition,
  TypedConsumerOptions,
  ValueOf,
} from './api.ts'
import { type Closeable, closeWithin } from './closing.ts'
import { LogConsumer } from './consumer/consumer.ts'
import { ReadToEnd } from './consumer/read-to-end.ts'
import { type ConsumerSettings, consumerSettings } from './consumer/settings.ts'
import { deserializing } from './deserializing.ts'
import type { GroupConsumer, GroupConsumerOptions, TypedGroupConsumerOptions } from './group/api.ts'
import { groupSettings } from './group/settings.ts'
import { adaptedLog, isLog, LOG_NEEDED } from './log.ts'
import { Cluster } from './network/cluster.ts'
import { loginOf } from './network/login.ts'
import { DEFAULT_CONNECT_TIMEOUT_MS, DEFAULT_REQUEST_TIMEOUT_MS } from './network/timings.ts'
import type { Pipeline, TypedPipelineOptions } from './pipeline/api.ts'
import { ExactlyOncePipeline } from './pipeline/pipeline.ts'
import type { ClientPorts } from './ports.ts'
import { BatchingProducer, type ProducerOwner } from './producer/producer.ts'
import { isTransactional, producerSettings } from './producer/settings.ts'
import { RunningConsumer } from './run/running-consumer.ts'
import type { Search, SearchOptions, TypedSearchOptions } from './search/api.ts'
import { TopicSearch } from './search/search.ts'
import type { AsyncDeserializers, AsyncSerializers } from './serialization.ts'
import type { Table, TableOptions, TypedTableOptions } from './table/api.ts'
import { TopicTable } from './table/table.ts'
import { telemetryOf } from './telemetry/telemetry.ts'
import { tracedProducer } from './telemetry/traced-producer.ts'
import { forReading, forSearch, forTable, nameOf } from './topic-definition.ts'
import { TransactionalProducer } from './transaction/transactional-producer.ts'
import { hasFields, TEXT_LENGTH_MAX } from './validation/arguments.ts'
import { explainMissingRun } from './validation/equivalents.ts'
import { checkOptions, milliseconds, text } from './validation/options.ts'

const CLIENT_PORT_DEFAULT = 2921
const SEED_DEFAULT = '127.0.0.1:2921'
const SEEDS = `a list such as ['${SEED_DEFAULT}'] is needed`

const OPTIONS = z.object({
  seeds: z.array(text(), SEEDS).min(1, SEEDS).default([SEED_DEFAULT]),
  clientName: text()
    .refine(
      (name) => name.length <= TEXT_LENGTH_MAX,
      `at most ${TEXT_LENGTH_MAX} characters are allowed`,
    )
    .default('eastguard-sdk'),
  // Validated by login.ts, which keeps the value out of error messages.
  credentials: z.unknown().optional(),
  connectTimeoutMs: milliseconds(1).default(DEFAULT_CONNECT_TIMEOUT_MS),
  requestTimeoutMs: milliseconds(1).default(DEFAULT_REQUEST_TIMEOUT_MS),
  backoffMs: milliseconds(1).default(50),
  backoffMaxMs: milliseconds(1).default(1000),
  // Validated and applied by app/client-tls.ts.
  tls: z.unknown().optional(),
  hostLabel: text().default(''),
  rackLabel: text().default(''),
  log: z.custom<ClientOptions['log']>(isLog, LOG_NEEDED).optional(),
  // Validated by telemetry.ts.
  openTelemetry: z.unknown().optional(),
})

export class EastGuardClient implements Client {
  private readonly cluster: Cluster
  /** Group consumers and pipelines. Their handlers may use the others. */
  private readonly members = new Set<Closeable>()
  private readonly others = new Set<Closeable>()
  /** Transactional producers are in `others` instead. */
  private readonly producers: ProducerOwner = { busy: new Set(), isClosed: false }
  private openCount = 0
  private closing: Promise<void> | undefined
  private aborting: Promise<void> | undefined

  /** Throws INVALID_ARGUMENT. */
  constructor(options: ClientOptions, ports: ClientPorts) {
    const {
      log = ports.log,
      tls: _tls,
      hostLabel,
      rackLabel,
      credentials,
      openTelemetry,
      ...settings
    } = checkOptions('a client', OPTIONS, options)
    const seeds = settings.seeds.map(seedAddress)
    const near = { hostLabel: shortLabel(hostLabel), rackLabel: shortLabel(rackLabel) }
    const telemetry = telemetryOf(openTelemetry, ports.clock, settings.clientName, seeds)
    this.cluster = new Cluster(
      { ...ports, log: adaptedLog(log) },
      { ...settings, seeds, logIn: loginOf(ports, credentials), near, telemetry },
    )
  }

  producer<K = Data, V = Data>(options: ProducerOptions & AsyncSerializers<K, V>): Producer<K, V>
  producer(options?: ProducerOptions): Producer
  producer(options: ProducerOptions = {}): Producer {
    this.checkOpenToHandlers()
    const settings = producerSettings(options)
    const producer: Producer = isTransactional(settings)
      ? new TransactionalProducer(this.cluster, settings, () => this.untrack(producer))
      : new BatchingProducer(this.cluster, settings, () => this.countOpen(-1))
    const { telemetry } = this.cluster.settings
    if (telemetry !== undefined)
      Object.assign(
        producer,
        tracedProducer(producer, telemetry, this.cluster.ports.clock, settings.transactionalId),
      )
    if (!(producer instanceof BatchingProducer)) return this.track(producer)
    producer.owner = this.producers
    this.countOpen(1)
    return producer
  }

  consumer<K = Bytes, V = Bytes>(
    options: GroupConsumerOptions & AsyncDeserializers<K, V>,
  ): GroupConsumer<K, V>
  consumer<K = Bytes, V = Bytes>(
    options: ConsumerOptions & AsyncDeserializers<K, V>,
  ): Consumer<K, V>
  consumer<T extends TopicDefinition>(
    options: TypedGroupConsumerOptions<T>,
  ): GroupConsumer<KeyOf<T>, ValueOf<T>>
  consumer<T extends TopicDefinition>(
    options: TypedConsumerOptions<T>,
  ): Consumer<KeyOf<T>, ValueOf<T>>
  consumer(options: ConsumerOptions): Consumer
  consumer(given: unknown): Consumer<unknown, unknown> | GroupConsumer<unknown, unknown> {
    const options = forReading(given) as ConsumerOptions | GroupConsumerOptions
    if (namesGroup(options)) this.checkOpen()
    else this.checkOpenToHandlers()
    const onClosed = (): void => this.untrack(consumer)
    const settings = namesGroup(options) ? groupSettings(options) : consumerSettings(options)
    const isGroup = 'group' in settings
    const consumer = isGroup
      ? new RunningConsumer(this.cluster, settings, onClosed)
      : new (settings.stopAtEnd ? ReadToEnd : LogConsumer)(this.cluster, settings, onClosed)
    if (!isGroup) explainMissingRun(consumer, this.cluster.ports.log)
    Object.assign(consumer, deserializing(consumer, isGroup ? settings.reading : settings))
    return this.track(consumer, isGroup ? this.members : this.others)
  }

  pipeline<K = Bytes, V = Bytes, OutK = Data, OutV = Data>(
    options: TypedPipelineOptions<K, V, OutK, OutV>,
  ): Pipeline {
    this.checkOpen()
    const pipeline: Pipeline = new ExactlyOncePipeline(this.cluster, options, () =>
      this.untrack(pipeline),
    )
    return this.track(pipeline, this.members)
  }

  table<T extends TopicDefinition>(
    topic: T,
    options?: TypedTableOptions<KeyOf<T>, ValueOf<T>>,
  ): Table<KeyOf<T>, ValueOf<T>, KeyInputOf<T>>
  table<K = Bytes, V = Bytes>(topic: string, options?: TableOptions<K, V>): Table<K, V>
  table<K, V>(topic: string | TopicDefinition, given: TableOptions<K, V> = {}): Table<K, V> {
    this.checkOpenToHandlers()
    const options = forTable(topic, given) as TableOptions<K, V>
    const table: Table<K, V> = new TopicTable(this.cluster, nameOf(topic), options, () =>
      this.untrack(table),
    )
    return this.track(table)
  }

  search<T extends TopicDefinition>(options: TypedSearchOptions<T>): Search<KeyOf<T>, ValueOf<T>>
  search<K = Bytes, V = Bytes, Key = Data>(
    options: SearchOptions<Key> & AsyncDeserializers<K, V>,
  ): Search<K, V>
  search(options: unknown): Search<unknown, unknown> {
    this.checkOpenToHandlers()
    const open = (settings: ConsumerSettings): Consumer => {
      this.checkOpenToHandlers()
      const consumer: Consumer = new ReadToEnd(this.cluster, settings, () => this.untrack(consumer))
      return this.track(consumer)
    }
    return new TopicSearch(this.cluster, open, forSearch(options))
  }

  admin(): Admin {
    this.checkOpenToHandlers()
    return new ClusterAdmin(this.cluster)
  }

  access(options: CallOptions = {}): Access {
    this.checkOpenToHandlers()
    return clusterAccess(this.cluster, options)
  }

  /**
   * Resolves once no unanswered attempt at an administrative change can take effect any more, or on
   * an abort. A call that succeeds has waited for that, unless its time-out was too short.
   */
  changesSettled(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    return this.cluster.unanswered.allSettled(options.signal)
  }

  close(options?: CloseOptions): Promise<void> {
    return closeWithin(this.cluster, 'closing the client', options, {
      close: () => (this.closing ??= this.closeInOrder()),
      endGrace: () => {
        for (const each of this.members) each.endGrace?.()
      },
      stopWaiting: () => [...this.members].map((each) => each.stopWaiting?.()).includes(true),
      abandon: () => this.abandon(),
      isInTransaction: [...this.others].some((each) => each.isInTransaction === true),
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The process may exit once every producer, consumer, pipeline and table is closed. */
  private countOpen(change: number): void {
    this.openCount += change
    this.cluster.keepProcessAlive(this.openCount > 0)
  }

  private track<T extends Closeable>(opened: T, set: Set<Closeable> = this.others): T {
    set.add(opened)
    this.countOpen(1)
    return opened
  }

  private untrack(closed: Closeable): void {
    if (this.members.delete(closed) || this.others.delete(closed)) this.countOpen(-1)
  }

  /** The others close in one step, so that the result of a read that is cut short cannot be sent. */
  private async closeInOrder(): Promise<void> {
    const closeAll = (set: Iterable<Closeable>): Promise<unknown> =>
      Promise.all([...set].map((each) => each.closeAfterTransactions?.() ?? each.close()))
    if (this.members.size > 0) await closeAll(this.members)
    this.producers.isClosed = true
    await closeAll([...this.others, ...this.producers.busy])
    await this.aborting
    this.cluster.close()
  }

  private abandon(): number {
    const open: Closeable[] = [...this.members, ...this.others, ...this.producers.busy]
    const counts = open.map((each) => each.abandon?.() ?? 0)
    const aborts = open.flatMap(({ aborting }) => aborting ?? [])
    if (aborts.length === 0) this.cluster.close()
    else this.aborting = Promise.all(aborts).then(() => this.cluster.close())
    return counts.reduce((sum, count) => sum + count, 0)
  }

  private checkOpenToHandlers(): void {
    if (this.members.size === 0) this.checkOpen()
  }

  private checkOpen(): void {
    if (this.closing !== undefined) throw new EastGuardError('CLOSED', 'the client is closed')
  }
}

function namesGroup(options: unknown): options is GroupConsumerOptions {
  return hasFields(options) && options['group'] !== undefined
}

function seedAddress(seed: string): Address {
  const address = parseAddress(seed, CLIENT_PORT_DEFAULT)
  if (address !== undefined) return address
  throw new EastGuardError('INVALID_ARGUMENT', `the seed '${seed}' is not ${ADDRESS_FORM}`)
}
