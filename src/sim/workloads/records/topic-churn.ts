// Topic churn workload: repeatedly creates, writes, reads and deletes one topic name. Deleted
// records must never be read again and must eventually leave every disk [I15].

import type { EastGuardClient } from '../../../client/client.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Context } from '../../context.ts'
import type { Machine } from '../../machine.ts'
import { CLIENT_TIMEOUT_MS, codeOf, connectClient, rejectionOf } from '../client.ts'
import { NEVER_FOR_READS, readToEnd } from './reader.ts'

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

export const CHURN_HOST = 'p1'

export class TopicChurn {
  private readonly context: Context
  private readonly checker: RecordChecker
  /** Producer number for the RecordChecker. */
  private readonly number: number
  private readonly client: EastGuardClient
  private readonly ids: string[] = []
  private incarnations = 0

  constructor(context: Context, checker: RecordChecker, number: number) {
    this.context = context
    this.checker = checker
    this.number = number
    this.client = connectClient(context, CHURN_HOST)
  }

  async work(untilMs: number): Promise<void> {
    while (this.context.nowMs() < untilMs && this.incarnations < INCARNATIONS_MAX)
      await this.useOnce(untilMs)
  }

  private async useOnce(untilMs: number): Promise<void> {
    const log = `${NAME}#${++this.incarnations}`
    const admin = this.client.admin()
    const created = await this.retryUntil('create', untilMs, async () => {
      const { topicId } = await admin.createTopic(NAME, { policy: POLICY, ifNotExists: true })
      return topicId
    })
    if (created === undefined) return
    await this.write(log)
    await this.read(log)
    await this.context.sleep(REST_MS)
    const gone = await this.retryUntil('delete', untilMs, async () => {
      await admin.deleteTopic(NAME).catch((error: unknown) => {
        if (!(codeOf(error) === 'UNKNOWN_TOPIC' && exempt('repeated-deletion'))) throw error
      })
      return created
    })
    if (gone !== undefined) this.ids.push(created)
    await this.context.sleep(REST_MS / 3)
  }

  private async write(log: string): Promise<void> {
    const { checker, number } = this
    exempt('first-send-to-recreated-topic')
    const producer = this.client.producer({ acks: 'all', deliveryTimeoutMs: CLIENT_TIMEOUT_MS })
    const sent = Array.from({ length: RECORDS }, (_, i) => {
      const { name, value } = checker.send(log, number, i % POLICY.partitions, 30)
      return producer.send({ topic: NAME, partition: i % POLICY.partitions, value }).then(
        ({ partition, offset }) => checker.acknowledge(name, partition, offset),
        (error: unknown) => checker.reject(name, rejectionOf(error).maybeStored),
      )
    })
    await Promise.all(sent)
    await producer.close()
  }

  private async read(log: string): Promise<void> {
    try {
      await readToEnd(this.client, this.checker, { topic: NAME, log, timeoutMs: CLIENT_TIMEOUT_MS })
    } catch (error) {
      if (NEVER_FOR_READS.has(codeOf(error))) throw error
    }
  }

  /** Retries until success. Resolves with undefined once `untilMs` has passed. */
  private async retryUntil<T>(
    what: string,
    untilMs: number,
    run: () => Promise<T>,
  ): Promise<T | undefined> {
    while (this.context.nowMs() < untilMs) {
      try {
        const done = await run()
        this.context.trace(`${CHURN_HOST}: ${what} ${NAME}, incarnation ${this.incarnations}: done`)
        return done
      } catch (error) {
        const code = codeOf(error)
        this.context.trace(
          `${CHURN_HOST}: ${what} ${NAME}, incarnation ${this.incarnations}: ${code}`,
        )
      }
      await this.context.sleep(200)
    }
    return undefined
  }

  /** Describes a leftover file of a deleted topic, if any. */
  leftover(machines: readonly Machine[]): string | undefined {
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
