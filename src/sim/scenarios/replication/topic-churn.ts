// Topic churn workload: repeatedly creates, writes, reads and deletes one topic name. Deleted
// records must never be read again and must eventually leave every disk [I15].

import { sleep } from '../../../base/timing.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Machine, Watcher } from '../../machine.ts'
import { codeOf } from '../../workloads/client-error.ts'
import { CLIENT_TIMEOUT_MS, type ClientOptions, connect } from '../../workloads/client-settings.ts'

const NAME = 'passing'
const INCARNATIONS_MAX = 6
const RECORDS = 5
const REST_MS = 3000
const POLICY = {
  partitions: 2,
  replicationFactor: 3,
  minInsyncReplicas: 2,
  segmentEntries: 3,
  retentionMs: -1,
} as const

export interface TopicChurnOptions extends ClientOptions {
  readonly host: string
  /** Producer number for the RecordChecker. */
  readonly number: number
  readonly nowMs: () => number
  readonly checker: RecordChecker
  readonly watcher: Watcher
}

export class TopicChurn {
  private readonly options: TopicChurnOptions
  private readonly client: EastGuardClient
  private readonly ids: string[] = []
  private incarnations = 0

  constructor(options: TopicChurnOptions) {
    this.options = options
    this.client = connect(options.host, options)
  }

  async work(untilMs: number): Promise<void> {
    const { nowMs } = this.options
    while (nowMs() < untilMs && this.incarnations < INCARNATIONS_MAX) await this.life(untilMs)
  }

  private async life(untilMs: number): Promise<void> {
    const log = `${NAME}#${++this.incarnations}`
    const admin = this.client.admin()
    const created = await this.retryUntil('create', untilMs, async () => {
      const { topicId } = await admin.createTopic(NAME, { policy: POLICY, ifNotExists: true })
      return topicId
    })
    if (created === undefined) return
    await this.write(log)
    await this.read(log)
    await this.rest(REST_MS)
    const gone = await this.retryUntil('delete', untilMs, async () => {
      await admin.deleteTopic(NAME).catch((error: unknown) => {
        // The answer to an earlier attempt was lost.
        if (codeOf(error) !== 'UNKNOWN_TOPIC') throw error
      })
      return created
    })
    if (gone !== undefined) this.ids.push(created)
    await this.rest(REST_MS / 3)
  }

  private async write(log: string): Promise<void> {
    const { checker, number } = this.options
    // Use a new producer: one that knew the deleted topic would fail its first send.
    const producer = this.client.producer({ acks: 'all', deliveryTimeoutMs: CLIENT_TIMEOUT_MS })
    const sent = Array.from({ length: RECORDS }, (_, i) => {
      const { name, value } = checker.send(log, number, i % POLICY.partitions, 30)
      return producer.send({ topic: NAME, partition: i % POLICY.partitions, value }).then(
        ({ partition, offset }) => checker.acknowledge(name, partition, offset),
        (error: unknown) => void codeOf(error),
      )
    })
    await Promise.all(sent)
    await producer.close()
  }

  private async read(log: string): Promise<void> {
    const reading = this.options.checker.beginRead(log)
    try {
      const consumer = this.client.consumer({
        topic: NAME,
        stopAtEnd: true,
        unavailableTimeoutMs: CLIENT_TIMEOUT_MS,
      })
      for await (const { partition, offset, value } of consumer) {
        reading.record(partition, offset, value ?? new Uint8Array(0))
      }
      reading.end()
    } catch (error) {
      codeOf(error)
    }
  }

  /** Retries until success. Resolves with undefined once `untilMs` has passed. */
  private async retryUntil<T>(
    what: string,
    untilMs: number,
    run: () => Promise<T>,
  ): Promise<T | undefined> {
    const { host, watcher, nowMs } = this.options
    while (nowMs() < untilMs) {
      try {
        const done = await run()
        watcher.trace(`${host}: ${what} ${NAME}, incarnation ${this.incarnations}: done`)
        return done
      } catch (error) {
        const code = codeOf(error)
        watcher.trace(`${host}: ${what} ${NAME}, incarnation ${this.incarnations}: ${code}`)
      }
      await this.rest(200)
    }
    return undefined
  }

  private rest(ms: number): Promise<void> {
    return sleep(this.options.ports.clock, ms)
  }

  /** Describes a leftover file of a deleted topic, if any. */
  left(machines: readonly Machine[]): string | undefined {
    for (const { disk, host } of machines) {
      const path = disk.paths().find((one) => this.ids.some((id) => one.includes(id)))
      if (path !== undefined) return `${host} still has ${path}, which was deleted`
      for (const staged of disk.paths().filter((one) => one.startsWith('staged/'))) {
        const bytes = Buffer.from(disk.bytesOf(staged))
        const id = this.ids.find((one) => bytes.includes(one, 0, 'hex'))
        if (id !== undefined) return `${host} still has the deleted topic ${id} in ${staged}`
      }
    }
    return undefined
  }

  get deleted(): number {
    return this.ids.length
  }
}
