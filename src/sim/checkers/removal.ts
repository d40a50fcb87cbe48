// When a record may be removed, and which records must be gone in the end. The rules restate
// docs/reference/topics.md and docs/develop/compaction.md, and share no code with the broker [I1].
//
// Each rule uses the bound that favours the broker: a record is as old as its send, a request
// takes effect when it is made, and a write with an unknown outcome is stored.

import { exempt } from './exemptions.ts'
import type { Cause, TopicHistory, TopicPlan, Write } from './topic-history.ts'

type Policy = TopicPlan['policy']

interface Rule {
  readonly cause: Cause
  readonly allows: (write: Write, atMs: number, policy: Policy, topic: TopicHistory) => boolean
}

const CLOCK_ERROR_MS = exempt('clock-estimate', 500)
/** An entry envelope, a batch header, and a record's framing and header. */
const OVERHEAD_BYTES_MAX = 88 + 61 + 40
/** Where `retention_bytes` of 1 MiB makes a segment roll. */
const EARLY_ROLL_BYTES = 256 * 1024
/** A segment rolls after the batch that fills it. */
export const BATCH_BYTES_MAX: number = 64 * 1024

const RULES: readonly Rule[] = [
  {
    cause: 'retention',
    allows: (write, atMs, _, { deletions }) =>
      deletions.some(
        ({ partition, before, requestedMs }) =>
          partition === write.partition && (write.offset ?? 0) < before && requestedMs <= atMs,
      ),
  },
  {
    cause: 'retention',
    allows: (write, atMs, policy) => expires(policy) && isOlder(write, atMs, policy.retentionMs),
  },
  {
    cause: 'compaction',
    allows: (write, atMs, policy) =>
      compacts(policy) &&
      isOlder(write, atMs, policy.minCompactionLagMs ?? 0) &&
      (isSuperseded(write, atMs) ||
        (write.value === null && isOlder(write, atMs, policy.deleteRetentionMs ?? Infinity))),
  },
]

function compacts({ cleanupPolicy }: Policy): boolean {
  return cleanupPolicy !== 'delete'
}

function expires({ cleanupPolicy, retentionMs }: Policy): boolean {
  return cleanupPolicy !== 'compact' && retentionMs >= 0
}

function limitsSize({ cleanupPolicy, retentionBytes }: Policy): boolean {
  return cleanupPolicy !== 'compact' && retentionBytes >= 0
}

function isOlder({ sentMs }: Write, atMs: number, ageMs: number): boolean {
  return atMs - sentMs + CLOCK_ERROR_MS >= ageMs
}

function isSuperseded(write: Write, atMs: number): boolean {
  for (let later = write.next; later !== undefined && later.sentMs <= atMs; later = later.next) {
    if (!later.refused) return true
  }
  return false
}

function policiesOf({ policies }: TopicHistory, write: Write, atMs: number): Policy[] {
  return policies
    .filter(
      ({ requestedMs, replacedMs }) =>
        requestedMs <= atMs && write.sentMs <= replacedMs && exempt('old-policy'),
    )
    .map(({ policy }) => policy)
}

/**
 * Whether the write may have been removed by `atMs`. 'by size' means that only `retention_bytes`
 * can explain it, which depends on what else was removed.
 */
export function mayBeRemoved(
  topic: TopicHistory,
  write: Write,
  atMs: number,
  causes: readonly Cause[],
): 'yes' | 'no' | 'by size' {
  const policies = policiesOf(topic, write, atMs)
  const isAllowed = RULES.some(
    ({ cause, allows }) =>
      causes.includes(cause) && policies.some((policy) => allows(write, atMs, policy, topic)),
  )
  if (isAllowed) return 'yes'
  return causes.includes('retention') && policies.some(limitsSize) ? 'by size' : 'no'
}

/** Describes the first record that a reader missed although nothing allowed its removal. */
export function wrongRemoval(topic: TopicHistory, hasReliableTime: boolean): string | undefined {
  const keepsNewest =
    hasReliableTime || topic.partitions.length === 1 || !exempt('size-order-with-wrong-clock')
  const { partitionBytes, policy } = topic.plan
  // The SDK adds partitions without raising the topic's limit.
  const limitBytes =
    partitionBytes === undefined
      ? topic.policy.retentionBytes
      : (partitionBytes * policy.partitions) / topic.partitions.length
  /** By partition, the last offset that size retention must have removed. */
  const trimmed = new Map<number, number>()
  for (const { reader, atMs, causes, writes } of topic.gaps.toSorted((a, b) => a.atMs - b.atMs)) {
    for (const write of writes()) {
      const verdict = mayBeRemoved(topic, write, atMs, causes)
      if (verdict === 'yes') continue
      const missed = `${reader} missed ${topic.describe(write)} at ${Math.round(atMs)}`
      if (verdict === 'no') return `${missed}, which ${causes.join(' or ')} may not remove`
      const { partition, offset = 0 } = write
      if (offset <= (trimmed.get(partition) ?? -1)) continue
      trimmed.set(partition, offset)
      const left = topic.writes.filter(
        (other) =>
          (partitionBytes === undefined || other.partition === partition) &&
          other.sentMs <= atMs &&
          (other.storedMs >= write.sentMs || !keepsNewest) &&
          !other.refused &&
          (other.offset ?? Infinity) > (trimmed.get(other.partition) ?? -1),
      )
      const bytes = payloadBytes(left) + left.length * OVERHEAD_BYTES_MAX
      if (bytes < limitBytes) return `${missed}, when at most ${bytes} newer bytes were left`
    }
  }
  return undefined
}

function payloadBytes(writes: readonly Write[]): number {
  return writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
}

/** Describes something in a complete read that must go away once writes and faults have ended. */
export function pendingRemoval(topic: TopicHistory, read: readonly Write[]): string | undefined {
  const { policy, deletions } = topic
  const newest = new Map(read.map((write) => [write.key, write]))
  for (const write of read) {
    const { partition, offset = 0, key, value } = write
    const remains = (reason: string): string => `${topic.describe(write)} remains ${reason}`
    if (deletions.some((deletion) => deletion.partition === partition && offset < deletion.before))
      return remains('after delete-records')
    if (expires(policy)) return remains('after retention_ms')
    if (!compacts(policy)) continue
    if (newest.get(key) !== write || hasStoredSuccessor(write)) return remains('after compaction')

    const isLast = write === read.findLast((other) => other.partition === partition)
    if (value === null && !(isLast && exempt('last-tombstone')))
      return remains('after delete_retention_ms')
  }
  if (topic.plan.partitionBytes !== undefined && exempt('shared-segments-stay')) return undefined
  const bytes = payloadBytes(read)
  if (
    !limitsSize(policy) ||
    bytes <= policy.retentionBytes + exempt('size-excess', excessBytesMax(topic))
  )
    return undefined
  return `${topic.plan.name} has ${bytes} bytes, far above retention_bytes`
}

/** The oldest segment straddles the limit. With several ranges, so may one more of each. */
function excessBytesMax(topic: TopicHistory): number {
  const { policy, policies, partitions, partitionsRequestedMs } = topic
  // `max_ranges` limits splits. Each request for more partitions opens a range regardless.
  const added = new Set(partitionsRequestedMs).size - 1
  const ranges = Math.min(partitions.length, (policy.maxRanges ?? Infinity) + added)
  const rollsEarly = policies.every((version) => limitsSize(version.policy))
  const segmentBytes = Math.min(policy.segmentBytes, rollsEarly ? EARLY_ROLL_BYTES : Infinity)
  return (ranges === 1 ? 1 : ranges + 1) * (segmentBytes + BATCH_BYTES_MAX)
}

function hasStoredSuccessor({ next, offset = 0 }: Write): boolean {
  for (let later = next; later !== undefined; later = later.next) {
    if ((later.offset ?? -1) > offset) return true
  }
  return false
}
