// Executes the client steps of a storage plan through the SDK and reports to the RecordChecker.

import type { Producer } from '../../../client/api.ts'
import { EastGuardClient } from '../../../client/client.ts'
import type { TopicId } from '../../../model/ids.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Cluster } from '../../cluster.ts'
import type { Watcher } from '../../machine.ts'
import { asEastGuardError } from '../client.ts'
import { readToEnd } from './reader.ts'

/** Longer than any fault, so a timeout indicates a hang. */
const TIMEOUT_MS = 60_000

/** Larger than a WAL file in some plans. */
const MESSAGE_BYTES_MAX = 128 * 1024

export interface ClientWatcher extends Watcher {
  /** Whether DAMAGED errors are acceptable. */
  mayBeDamaged(): boolean
  /** Number of failed disk operations so far. */
  diskFailures(): number
  /** A payload that imitates WAL headers with previously used salts. */
  forgery(): Uint8Array | undefined
}

export type SendStep = {
  readonly kind: 'send'
  readonly producer: number
  readonly topic: number
  readonly partition: number
  readonly records: number
  readonly bytes: number
  /** Whether payloads imitate WAL headers (forgery.ts). */
  readonly forged?: boolean
}

export interface ProducerPlan {
  readonly codec: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
  readonly lingerMs: number
  readonly deliveryTimeoutMs: number
}

/** `unsure`: a creation or deletion is in flight or has an unknown outcome. */
type State = 'absent' | 'present' | 'unsure'

class TopicState {
  readonly name: string
  readonly partitions: number
  readonly segmentEntries: number
  /** Acknowledged partition count. */
  width: number
  state: State = 'absent'
  id: TopicId | undefined
  incarnations = 0
  /** Sends in flight. */
  readonly sending: Set<Promise<void>> = new Set()

  constructor(
    name: string,
    { partitions, segmentEntries }: { partitions: number; segmentEntries: number },
  ) {
    this.name = name
    this.partitions = partitions
    this.segmentEntries = segmentEntries
    this.width = partitions
  }

  /** The RecordChecker's name for this incarnation of the topic. */
  get log(): string {
    return `${this.name}#${this.incarnations}`
  }

  begin(): void {
    this.incarnations++
    this.width = this.partitions
    this.state = 'unsure'
  }
}

export class ScriptedClient {
  private readonly topics: readonly TopicState[]
  /** Ids of deleted topics. */
  readonly deleted: TopicId[] = []
  private readonly checker: RecordChecker
  private readonly watcher: ClientWatcher
  private readonly client: EastGuardClient
  private readonly producers: readonly { readonly producer: Producer; readonly patient: boolean }[]
  private readonly pending = new Set<Promise<void>>()

  constructor(
    cluster: Cluster,
    plan: {
      readonly topics: readonly { partitions: number; segmentEntries: number }[]
      readonly producers: readonly ProducerPlan[]
    },
    checker: RecordChecker,
    watcher: ClientWatcher,
  ) {
    this.checker = checker
    this.watcher = watcher
    this.client = cluster.connect(
      {
        connectTimeoutMs: 100,
        requestTimeoutMs: TIMEOUT_MS,
        backoffMs: 5,
        backoffMaxMs: 50,
      },
      cluster.clientPorts('client'),
    )
    this.topics = plan.topics.map((topic, i) => new TopicState(`topic-${i}`, topic))
    this.producers = plan.producers.map(({ codec, lingerMs, deliveryTimeoutMs }) => ({
      producer: this.client.producer({ codec, lingerMs, deliveryTimeoutMs }),
      patient: deliveryTimeoutMs >= TIMEOUT_MS,
    }))
  }

  /** Whether no operation is in flight. */
  get settled(): boolean {
    return this.pending.size === 0
  }

  send(step: SendStep): void {
    const topic = this.topic(step.topic)
    if (topic.state !== 'present') return
    const { producer, patient } = this.producers[step.producer] as (typeof this.producers)[number]
    const padding = (step.forged === true ? this.watcher.forgery() : undefined) ?? step.bytes
    const to = step.partition % topic.width
    for (let i = 0; i < step.records; i++) {
      const { name, value } = this.checker.send(topic.log, step.producer, to, padding)
      const { log } = topic
      const sent = producer.send({ topic: topic.name, partition: to, value }).then(
        ({ partition, offset }) => this.checker.acknowledge(name, partition, offset),
        (error: unknown) => this.rejected(name, error, topic, patient && this.lives(topic, log)),
      )
      topic.sending.add(sent)
      this.track(sent.finally(() => topic.sending.delete(sent)))
    }
    const what = `${step.records} records to ${topic.log} ${to}`
    this.watcher.trace(`client: producer ${step.producer} sends ${what}`)
  }

  private rejected(name: string, error: unknown, topic: TopicState, unexpected: boolean): void {
    const { code, message, detail } = asEastGuardError(error)
    const maybeStored = (detail as { maybeStored?: boolean } | undefined)?.maybeStored ?? false
    this.watcher.trace(`client: ${name} is rejected: ${code}, maybe stored: ${maybeStored}`)
    const isStale = code === 'UNKNOWN_TOPIC' && topic.incarnations > 1
    if (
      unexpected &&
      !(isStale && exempt('first-send-to-recreated-topic')) &&
      !this.isDamage(code)
    ) {
      this.watcher.violation(`${name} failed unexpectedly: ${code}: ${message}`)
    }
    this.checker.reject(name, maybeStored)
  }

  private lives(topic: TopicState, log: string): boolean {
    return topic.state === 'present' && topic.log === log
  }

  create(index: number): void {
    const topic = this.topic(index)
    if (topic.state !== 'absent') return
    topic.begin()
    this.track(this.createWhenQuiet(topic))
  }

  private async createWhenQuiet(topic: TopicState): Promise<void> {
    await Promise.all(topic.sending)
    this.watcher.trace(`client: creates ${topic.log}`)
    try {
      const { partitions, segmentEntries } = topic
      const policy = {
        partitions,
        segmentEntries,
        segmentBytes: 64 * 1024,
        retentionMs: -1,
        maxMessageBytes: MESSAGE_BYTES_MAX,
      }
      const created = await this.client.admin().createTopic(topic.name, { policy })
      topic.id = created.topicId
      topic.state = 'present'
      this.watcher.trace(`client: ${topic.log} is created, ${created.topicId}`)
    } catch (error) {
      const { code, message } = asEastGuardError(error)
      this.watcher.violation(`${topic.log} cannot be created: ${code}: ${message}`)
    }
  }

  widen(index: number, by: number): void {
    const topic = this.topic(index)
    if (topic.state !== 'present') return
    const { log } = topic
    const width = topic.width + by
    const done = (): void => {
      if (topic.log === log) topic.width = Math.max(topic.width, width)
    }
    const what = `given ${width} partitions`
    this.track(
      this.changed(
        topic,
        what,
        this.client.admin().addPartitions(topic.name, width, { moveKeys: true }),
        done,
      ),
    )
  }

  alter(index: number, segmentEntries: number): void {
    const topic = this.topic(index)
    if (topic.state !== 'present') return
    const what = `given segments of ${segmentEntries} entries`
    this.track(
      this.changed(topic, what, this.client.admin().alterTopic(topic.name, { segmentEntries })),
    )
  }

  private async changed(
    topic: TopicState,
    what: string,
    change: Promise<unknown>,
    done: () => void = () => {},
  ): Promise<void> {
    const { log } = topic
    try {
      await change
      this.watcher.trace(`client: ${log} is ${what}`)
      done()
    } catch (error) {
      const { code, message } = asEastGuardError(error)
      this.watcher.trace(`client: ${log} is not ${what}: ${code}`)

      if (
        this.lives(topic, log) &&
        !(code === 'INVALID_POLICY' && exempt('overtaken-policy-change'))
      ) {
        this.watcher.violation(`${log} cannot be ${what}: ${code}: ${message}`)
      }
    }
  }

  delete(index: number): void {
    const topic = this.topic(index)
    if (topic.state !== 'present') return
    topic.state = 'unsure'
    this.track(this.deleteNow(topic))
  }

  private async deleteNow(topic: TopicState): Promise<void> {
    this.watcher.trace(`client: deletes ${topic.log}`)
    try {
      await this.client.admin().deleteTopic(topic.name)
    } catch (error) {
      const { code, message } = asEastGuardError(error)

      if (!(code === 'UNKNOWN_TOPIC' && exempt('repeated-deletion'))) {
        this.watcher.violation(`${topic.log} cannot be deleted: ${code}: ${message}`)
        return
      }
    }
    this.deleted.push(topic.id as TopicId)
    topic.state = 'absent'
    this.watcher.trace(`client: ${topic.log} is deleted`)
  }

  read(index: number): void {
    const topic = this.topic(index)
    if (topic.state === 'present') this.track(this.readAll(topic))
  }

  private async readAll(topic: TopicState): Promise<void> {
    const { log } = topic
    const failuresBefore = this.watcher.diskFailures()
    try {
      const options = { topic: topic.name, log, timeoutMs: TIMEOUT_MS }
      const count = await readToEnd(this.client, this.checker, options, () => topic.log === log)
      this.watcher.trace(`client: has read ${count} records of ${log}`)
    } catch (error) {
      const { code, message } = asEastGuardError(error)
      this.watcher.trace(`client: reading ${log} ended with ${code}`)

      const failed = code === 'DAMAGED' || code === 'DISK_FAILED'
      const unreadable =
        failed && this.watcher.diskFailures() > failuresBefore && exempt('read-meets-disk-error')
      if (this.lives(topic, log) && !unreadable && !this.isDamage(code)) {
        this.watcher.violation(`${log} cannot be read: ${code}: ${message}`)
      }
    }
  }

  /** Checks that exactly the expected topics are listed. */
  checkTopics(): void {
    this.track(
      this.client
        .admin()
        .listTopics()
        .then(
          (names) => {
            const expected = this.topics.filter((t) => t.state === 'present').map((t) => t.name)
            if (names.join() !== expected.join()) {
              this.watcher.violation(`the topics are ${names.join()}, not ${expected.join()}`)
            }
          },
          (error: unknown) => this.watcher.violation(`topics cannot be listed: ${String(error)}`),
        ),
    )
  }

  private isDamage(code: string): boolean {
    return code === 'DAMAGED' && this.watcher.mayBeDamaged() && exempt('damaged-only-replica')
  }

  private topic(index: number): TopicState {
    return this.topics[index] as TopicState
  }

  private track(work: Promise<void>): void {
    const tracked = work.finally(() => this.pending.delete(tracked))
    this.pending.add(tracked)
  }
}
