// Split and merge workload of the elastic scenario. It keeps resizing the plan's topics, the system
// topics, and a topic of its own whose short retention drops parents while children are created.

import { type Prng, prng } from '../../../base/prng.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { EXPIRING_TOPIC } from '../../checkers/segments.ts'
import type { Context } from '../../context.ts'
import type { Machine } from '../../machine.ts'
import { CLIENT_TIMEOUT_MS, connectClient, expected } from '../client.ts'

const HOST = 'e1'
const EXPIRING_POLICY = {
  partitions: 4,
  replicationFactor: 3,
  minInsyncReplicas: 2,
  segmentEntries: 5,
  retentionMs: 2000,
} as const
const REFUSALS = ['RANGE_FIXED', 'UNKNOWN_TOPIC', 'OUT_OF_ORDER_SEQUENCE'] as const
const RANGES_MAX = 5
/** The longest pause between two resizes, by topic. */
const REST_MS_MAX: Readonly<Record<string, number>> = {
  main: 1000,
  beside: 4000,
  [EXPIRING_TOPIC]: 4000,
  [OFFSETS_TOPIC]: 6000,
  [ASSIGNMENTS_TOPIC]: 6000,
}

export class Resizes {
  private readonly context: Context
  private readonly client: EastGuardClient
  private readonly rng: Prng

  constructor(context: Context) {
    this.context = context
    this.client = connectClient(context, HOST)
    this.rng = prng(context.world.seed * 31 + 3000)
  }

  async work(untilMs: number): Promise<void> {
    const resizing = Object.entries(REST_MS_MAX).map(([topic, restMs]) =>
      this.repeat(untilMs, restMs, () => this.resize(topic)),
    )
    await Promise.all([...resizing, this.writeExpiring(untilMs)])
  }

  private async repeat(
    untilMs: number,
    restMsMax: number,
    run: () => Promise<void>,
  ): Promise<void> {
    while (this.context.nowMs() < untilMs) {
      await run().catch((error: unknown) =>
        this.context.trace(
          `${HOST}: ${expected(error, ...exempt('resize-refused', REFUSALS)).code}`,
        ),
      )
      await this.context.sleep(1 + this.rng.below(restMsMax))
    }
  }

  private async resize(topic: string): Promise<void> {
    const admin = this.client.admin()
    const active = (await admin.describeTopic(topic)).ranges.filter(
      ({ state }) => state === 'active',
    )
    const one = active[this.rng.below(active.length)]
    if (one === undefined) return this.context.violation(`${topic} has no active range`)
    const { range, firstPartition: first, endPartition: end } = one
    const neighbour = active.find(
      (other) => other.firstPartition === end || other.endPartition === first,
    )
    if (
      neighbour !== undefined &&
      (end - first === 1 || this.rng.below(RANGES_MAX) < active.length)
    ) {
      await admin.mergeRanges(topic, range, neighbour.range)
      this.context.count('merges')
    } else {
      await admin.splitRange(topic, range, { at: first + 1 + this.rng.below(end - first - 1) })
      this.context.count('splits')
    }
    if (topic === OFFSETS_TOPIC || topic === ASSIGNMENTS_TOPIC)
      this.context.count('system topic resizes')
  }

  /** Offsets must keep increasing, even after all of a partition's records have expired. */
  private async writeExpiring(untilMs: number): Promise<void> {
    const topic = EXPIRING_TOPIC
    const producer = this.client.producer({ acks: 'all', deliveryTimeoutMs: CLIENT_TIMEOUT_MS })
    const lastOffsets = new Map<number, number>()
    await this.repeat(untilMs, 600, async () => {
      if (lastOffsets.size === 0) {
        await this.client.admin().createTopic(topic, { policy: EXPIRING_POLICY, ifNotExists: true })
      }
      const partition = this.rng.below(EXPIRING_POLICY.partitions)
      const { offset } = await producer.send({ topic, partition, value: 'v' })
      if (offset < 0 && exempt('offset-of-old-duplicate')) return
      if (offset <= (lastOffsets.get(partition) ?? -1)) {
        this.context.violation(`${topic} ${partition}: offset ${offset} was used before`)
      }
      lastOffsets.set(partition, offset)
    })
  }
}

/** Describes a parent range, or a file of one, that should be gone by now [I15]. */
export function leftoverOf(
  topics: readonly Topic[],
  machines: readonly Machine[],
): string | undefined {
  const expiring = topics.find(({ name }) => name === EXPIRING_TOPIC)
  const kept = expiring?.ranges.find(({ state }) => state === 'sealed')
  if (kept !== undefined)
    return `retention has not dropped range ${kept.range} of ${EXPIRING_TOPIC}`
  for (const { disk, host } of machines) {
    const path = disk.paths().find((one) => isObsolete(one, topics))
    if (path !== undefined) return `${host} still has ${path}`
  }
  return undefined
}

function isObsolete(path: string, topics: readonly Topic[]): boolean {
  const [, id, number, extension] =
    /^topics\/.*-(\w{32})\/range-(\d+)\/.*\.(state|log)$/.exec(path) ?? []
  const topic = topics.find(({ topicId }) => topicId === id)
  if (topic === undefined || Number(number) >= topic.nextRange) return false
  const owners = extension === 'state' ? topic.active : topic.ranges
  return owners.every(({ range }) => range !== Number(number))
}
