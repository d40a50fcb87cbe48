// The dialogs that add partitions to a topic, trim it, compact it and delete it.

import type { VNode } from 'preact'
import type {
  ApiGroupSummary,
  ApiList,
  ApiScheduleSummary,
  ApiTopic,
  ApiTrimmed,
  WithUsage,
} from '../../model/http-api.ts'
import type { CompactionStatus } from '../../model/topic/compaction.ts'
import { PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { changePath, get, pathOf, post, queryOf, refusal, remove } from '../api.ts'
import { bytes, count, plural } from '../format.ts'
import { type Fields, pause } from '../hooks.ts'
import type { Denied } from '../permissions.ts'
import { Action, type Plan, type Progress } from '../ui/action.tsx'
import { PositionFields, partitionOf, positionOf } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'
import { impactText, Unread } from './impact.tsx'
import { findRemovals, undoText } from './removals.tsx'
import { recordsText } from './topic-figures.ts'

const COMPACTION_POLL_MS = 500
const READERS_NAMED = 5
/** The dialog of a deletion opens without the count if a schedule log is unavailable. */
const SCHEDULES_WITHIN_MS = 3000

export interface TopicProps {
  readonly topic: ApiTopic
  readonly denied: Denied
}

/** Every change of a critical topic is confirmed with its name, also without authentication. */
export function typedIfCritical({ tier, name }: ApiTopic): string | undefined {
  return tier === 'critical' ? name : undefined
}

function whyProtected({ policy }: ApiTopic): string | false {
  return (
    policy['protection'] === 'enabled' &&
    'this topic is protected; first set protection to disabled on the Policy tab'
  )
}

async function planDelete(name: string): Promise<Plan> {
  const [topic, removals, readers, schedules] = await Promise.all([
    get<WithUsage<ApiTopic>>(pathOf('topics', name)),
    findRemovals(name),
    get<ApiList<ApiGroupSummary>>(`groups?${queryOf({ topic: name, limit: READERS_NAMED })}`).catch(
      () => undefined,
    ),
    get<ApiScheduleSummary>(
      `${pathOf('topics', name)}/schedules/summary`,
      AbortSignal.timeout(SCHEDULES_WITHIN_MS),
    ).catch(() => undefined),
  ])
  const scheduled = schedules ? schedules.waiting + schedules.recurring : 0
  const { usage, tier } = topic
  const more = readers ? readers.total - readers.items.length : 0
  return {
    summary: (
      <>
        <p>
          Delete {tier === 'critical' && 'the critical topic '}
          <strong>{name}</strong>
          {usage.records === null
            ? ' and all its records'
            : ` and its ${recordsText(usage)} records (${bytes(usage.bytes)})`}
          ? {undoText(removals)}
        </p>
        {scheduled > 0 && <p>This also deletes its {plural(scheduled, 'scheduled record')}.</p>}
        {readers?.total !== 0 && (
          <p class="notice warn">
            {readers
              ? `It is read by ${readers.items.map(({ group }) => group).join(', ')}${more > 0 ? ` and ${count(more)} more` : ''}.`
              : 'The groups that read it could not be listed.'}
          </p>
        )}
      </>
    ),
    danger: 'Delete topic',
    typed: name,
    async apply() {
      await remove(changePath(topic))
      location.hash = '#/topics'
      return `Deleted ${name}.`
    },
  }
}

export function DeleteTopic({ topic, denied }: TopicProps): VNode {
  return (
    <Action
      title="Delete topic"
      tone="risky"
      blocked={denied.delete ?? whyProtected(topic)}
      review={() => planDelete(topic.name)}
    />
  )
}

function planPartitions(topic: ApiTopic, total: number, moveKeys: boolean): Plan {
  const { name, partitions } = topic
  if (topic.cleanupPolicy !== 'delete' && !moveKeys)
    throw refusal(
      `${name} is compacted, and would keep the old value of every key that moves`,
      'split a range, or copy the records to a new topic',
    )
  return {
    summary: (
      <>
        <p>
          Raise <strong>{name}</strong> from {count(partitions)} to {count(total)} partitions? This
          cannot be undone.
        </p>
        <p class="notice warn">
          Most keys will map to another partition, so consumers may get a key's new records before
          its old ones.
          {topic.cleanupPolicy !== 'delete' &&
            ' Compaction will keep the old value of such a key beside the new one.'}
        </p>
      </>
    ),
    danger: 'Add partitions',
    typed: typedIfCritical(topic),
    async apply() {
      await post(changePath(topic, 'partitions'), { total, moveKeys })
      return `${name} has ${count(total)} partitions.`
    },
  }
}

export function AddPartitions({ topic, denied }: TopicProps): VNode {
  return (
    <Action
      title="Add partitions"
      blocked={denied.reshape}
      review={(field) => planPartitions(topic, Number(field('total')), field('moveKeys') !== '')}
    >
      <label>
        New total (now {count(topic.partitions)})
        <input
          name="total"
          type="number"
          min={topic.partitions + 1}
          max={PARTITIONS_MAX}
          required
        />
      </label>
      {topic.cleanupPolicy !== 'delete' && (
        <label class="inline">
          <input name="moveKeys" type="checkbox" /> Move keys, although the topic is compacted
        </label>
      )}
      <p class="muted">
        For more write throughput, splitting a range is enough, and keeps every key in its
        partition.
      </p>
    </Action>
  )
}

async function planTrim(topic: ApiTopic, field: Fields): Promise<Plan> {
  const { name } = topic
  const path = changePath(topic, 'trim')
  const preview = await post<ApiTrimmed>(path, {
    before: positionOf(field),
    ...partitionOf(field),
    dryRun: true,
  })
  const rows = preview.partitions.filter(({ start, offset }) => offset > start)
  const heldBack = preview.partitions.reduce((sum, each) => sum + (each.heldBack ?? 0), 0)
  const kept = `${plural(heldBack, 'record')} from the start of an open transaction on`
  const warning = heldBack > 0 && (
    <p class="notice warn">The trim keeps {kept}. Trim again when the transaction has ended.</p>
  )
  if (rows.length === 0)
    return { summary: warning || <p>There are no records before that position.</p> }
  const total = rows.reduce((sum, { start, offset }) => sum + offset - start, 0)
  const records = preview.impact ? impactText(preview.impact) : `up to ${plural(total, 'record')}`
  return {
    summary: (
      <>
        <p>
          Delete {records} from {plural(rows.length, 'partition')} of <strong>{name}</strong>,
          whether or not consumers have read them? This cannot be undone. Disk space is freed in
          whole segments.
        </p>
        <Unread impact={preview.impact} />
        {warning}
        <Table
          rows={rows}
          numeric={['Start', 'New start', 'Deleted']}
          columns={{
            Partition: ({ partition }) => partition,
            Start: ({ start }) => count(start),
            'New start': ({ offset }) => count(offset),
            Deleted: ({ start, offset }) => count(offset - start),
          }}
        />
      </>
    ),
    danger: 'Delete records',
    typed: name,
    apply: () =>
      post(path, { before: { previewed: { topicId: preview.topicId, partitions: rows } } }).then(
        () => `Deleted ${records}.${heldBack > 0 ? ` Kept ${kept}.` : ''}`,
      ),
  }
}

export function Trim({ topic, denied }: TopicProps): VNode {
  const starts = { timestamp: 'A time', offset: 'An offset', latest: 'The end (all records)' }
  return (
    <Action
      title="Trim records"
      tone="risky"
      blocked={denied.delete ?? whyProtected(topic)}
      review={(field) => planTrim(topic, field)}
    >
      <PositionFields label="Delete the records before" first="timestamp" starts={starts} />
    </Action>
  )
}

async function compact(topic: ApiTopic, progress: Progress): Promise<string> {
  const { name } = topic
  const path = changePath(topic, 'compact')
  for (let body = {}; !progress.signal.aborted; await pause(COMPACTION_POLL_MS)) {
    const { phase, endOffsets, bytesRead, bytesTotal } = await post<CompactionStatus>(path, body)
    if (phase === 'done') return `Compacted ${name}.`
    if (phase === 'deferred')
      return `Compacted ${name}, except for records newer than min_compaction_lag_ms.`
    body = { endOffsets }
    progress.show(
      phase === 'compacting'
        ? `Compacting: read ${bytes(bytesRead)} of at most ${bytes(bytesTotal)}.`
        : 'Waiting for a roll, an open transaction, a replica or another compaction.',
    )
  }
  return `The compaction of ${name} continues in the background.`
}

export function Compact({ topic, denied }: TopicProps): VNode {
  const { name, cleanupPolicy } = topic
  const plan: Plan = {
    summary: (
      <p>
        Compact <strong>{name}</strong> now? All but the newest record of each key are deleted. This
        cannot be undone.
      </p>
    ),
    danger: 'Compact now',
    typed: typedIfCritical(topic),
    apply: (progress) => compact(topic, progress),
  }
  const notCompacted =
    cleanupPolicy === 'delete' &&
    'only a topic whose cleanup_policy includes compact can be compacted'
  return <Action title="Compact" blocked={denied.reshape ?? notCompacted} review={() => plan} />
}
