// Changes one topic as an operator would, and records each request in the topic's history before
// it is sent. A request that changes what may be removed is repeated until it succeeds.

import type { Admin } from '../../../client/api.ts'
import { exactRetention } from '../../../model/topic/typed-window.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../wire/kafka/messages/incremental-alter-configs.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Cleanup, TopicHistory } from '../../checkers/topic-history.ts'
import type { Machine } from '../../machine.ts'
import { expected, retry } from '../client.ts'
import { answerOf, KafkaClient } from '../kafka-client.ts'
import type { Step, TopicStep } from '../plan.ts'
import type { CombinedContext } from '../workload.ts'
import { type Workload } from '../workload.ts'

const TOPIC_RESOURCE = 2
const RETRY_MS = 200

export class TopicAdmin implements Workload {
  private readonly context: CombinedContext
  private readonly admin: Admin
  private readonly topic: TopicHistory
  private changes: Promise<void> = Promise.resolve()

  constructor(context: CombinedContext, admin: Admin, topic: TopicHistory) {
    this.context = context
    this.admin = admin
    this.topic = topic
  }

  take(step: Step): void {
    if (!('topic' in step) || step.topic !== this.topic.plan.name) return
    if (step.kind === 'compact') void this.compact()
    else this.changes = this.changes.then(() => this.change(step))
  }

  recover(): Promise<void> {
    return this.changes
  }

  async pending(): Promise<undefined> {
    const { maxCompactionLagMs = -1 } = this.topic.policy
    const wasFull = this.context.plan.steps.some(({ kind }) => kind === 'full')
    if ((maxCompactionLagMs < 0 || wasFull) && exempt('compaction-on-request')) await this.compact()
    return undefined
  }

  async deleteRecords(partition: number, before: number): Promise<void> {
    const { context, admin, topic } = this
    if (before === 0) return
    const { name } = topic.plan
    context.trace(`admin: deletes the records of ${name} ${partition} before ${before}`)
    topic.deletions.push({ partition, before, requestedMs: context.nowMs() })
    await retry(context, () => admin.deleteRecords(name, before, { partitions: [partition] }))
    context.count('deletions')
  }

  private async change(step: TopicStep): Promise<void> {
    const { topic } = this
    if (step.kind === 'alter') await this.alter(step.to)
    else if (step.kind === 'limit-partitions') await this.limitPartitions()
    else if (step.kind === 'add-partitions') await this.addPartitions(step.count)
    else if (step.kind === 'delete-records') {
      const before = (partition: number): number => Math.floor(step.share * topic.endOf(partition))
      await Promise.all(topic.partitions.map((one) => this.deleteRecords(one, before(one))))
    }
  }

  private async alter(to: Cleanup): Promise<void> {
    const { context, admin, topic } = this
    const policy = { ...topic.policy, ...to }
    const version = { policy, requestedMs: context.nowMs(), replacedMs: Infinity }
    const earlier = [...topic.policies]
    topic.policies.push(version)
    const changes = { ...to, retentionMs: exactRetention(to.retentionMs) }
    await retry(context, () => admin.alterTopic(topic.plan.name, changes))
    const nowMs = context.nowMs()
    for (const other of earlier) other.replacedMs = Math.min(other.replacedMs, nowMs)
    context.count('policy changes')
  }

  private async limitPartitions(): Promise<void> {
    const { context, topic } = this
    const { name, partitionBytes = 0 } = topic.plan
    const policy = { ...topic.policy, retentionBytes: partitionBytes * topic.partitions.length }
    topic.policies.push({ policy, requestedMs: context.nowMs(), replacedMs: Infinity })
    const kafka = new KafkaClient(context.cluster.clientPorts('admin'), 'admin')
    const configs = [{ name: 'retention.bytes', configOperation: 0, value: `${partitionBytes}` }]
    const request = { resources: [{ resourceType: TOPIC_RESOURCE, resourceName: name, configs }] }
    const { machines } = context.cluster
    for (let turn = 0; ; turn++) {
      const { host } = machines[turn % machines.length] as Machine
      const response = await answerOf(kafka.call(host, INCREMENTAL_ALTER_CONFIGS, 1, request))
      if (response?.responses[0]?.errorCode === KAFKA_ERROR.NONE) break
      await context.sleep(RETRY_MS)
    }
    kafka.close()
    context.count('limits per partition')
  }

  private async addPartitions(count: number): Promise<void> {
    const { context, admin, topic } = this
    const requestedMs = context.nowMs()
    const total = topic.partitions.length + count
    await retry(context, () => admin.addPartitions(topic.plan.name, total, { moveKeys: true }))
    while (topic.partitions.length < total) topic.partitionsRequestedMs.push(requestedMs)
    context.count('added partitions', count)
  }

  private async compact(): Promise<void> {
    const { admin, topic } = this
    if (topic.policy.cleanupPolicy === 'delete') return

    await admin
      .compactTopic(topic.plan.name)
      .catch((error) => expected(error, exempt('overtaken-policy-change', 'INVALID_POLICY')))
  }
}
