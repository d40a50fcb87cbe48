// The list of pending removals, and the dialogs that undo and purge them.

import type { VNode } from 'preact'
import { POLICY_ROWS } from '../../model/topic/policy.ts'
import {
  type DescribedRemovals,
  type ExpiredRecords,
  NO_DEADLINE_MS,
  type PendingRemoval,
  type PendingRemovals,
} from '../../model/topic/removal.ts'
import { get, pathOf, post, queryOf } from '../api.ts'
import { bytes, dateTime, exactDuration } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Card, Note, PollStatus } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { valueText } from './policy-values.ts'

const POLL_MS = 10_000

function listPath(topic: string): string {
  return `removals?${queryOf({ topic })}`
}

/** Undefined if the broker cannot tell. */
export function findRemovals(topic: string): Promise<PendingRemovals | undefined> {
  return get<PendingRemovals>(listPath(topic)).catch(() => undefined)
}

/** Whether a change that removes records can be undone. */
export function undoText(found: PendingRemovals | undefined): string {
  if (found === undefined)
    return 'The undo window is unknown, so assume that this cannot be undone.'
  if (found.windowMs === 0) return 'This cannot be undone.'
  return `The records are kept for ${exactDuration(found.windowMs)}, during which you can undo this on the Topics page.`
}

function previousText({ previous }: PendingRemoval): string {
  return POLICY_ROWS.flatMap((row) => {
    const value = previous[row.property]
    if (value === undefined) return []
    return `${row.name} = ${valueText(row, { policy: { [row.name]: String(value) } })}`
  }).join(', ')
}

/** The dialog may have been open while another operator changed the topic. */
async function end(shown: PendingRemoval, action: 'undo' | 'purge'): Promise<void> {
  const { topic, topicId, kind, deadlineMs } = shown
  await post(`${pathOf('removals', topic)}/${action}?${queryOf({ topicId })}`, { kind, deadlineMs })
}

function expiryText({ beforeMs, isAll }: ExpiredRecords): string {
  const which = isAll ? 'All its records' : `Any records written before ${dateTime(beforeMs)}`
  return `${which} are past the topic's retention, which may remove them within seconds of the undo.`
}

async function planUndo(removal: PendingRemoval): Promise<Plan> {
  const { topic, kind } = removal
  await requireGrant('delete', topic)
  // More may have expired since the list was read.
  const expired = (await get<DescribedRemovals>(listPath(topic))).removals[0]?.expired
  return {
    summary: (
      <>
        {kind === 'deletion' ? (
          <p>
            Bring back <strong>{topic}</strong> with {!expired && 'its records and '}its groups'
            offsets? Clients that stopped when it was deleted need a restart.
          </p>
        ) : (
          <p>
            Set the policy of <strong>{topic}</strong> back to {previousText(removal)}? If the
            change stays in this list, the policy was changed back and forth, and nothing is removed
            until a purge.
          </p>
        )}
        {expired && <p class="notice warn">{expiryText(expired)}</p>}
      </>
    ),
    danger: expired?.isAll ? 'Undo anyway' : undefined,
    apply: () =>
      end(removal, 'undo').then(
        () => `Restored ${kind === 'policy' ? 'the policy of ' : ''}${topic}.`,
      ),
  }
}

async function planPurge(removal: PendingRemoval): Promise<Plan> {
  const { topic, kind } = removal
  await requireGrant('delete', topic)
  return {
    summary: (
      <p>
        Remove {kind === 'deletion' ? 'the deleted topic' : 'the records beyond the new policy of'}{' '}
        <strong>{topic}</strong> (up to {bytes(removal.bytes)}) now? This cannot be undone.
      </p>
    ),
    danger: 'Purge',
    typed: topic,
    apply: () => end(removal, 'purge').then(() => `Purged ${topic}.`),
  }
}

/** Of all topics, or of one. It shows nothing while nothing is kept. */
export function Removals({ topic = '' }: { topic?: string }): VNode | null {
  const polled = usePoll<PendingRemovals & { next: string }>(listPath(topic), POLL_MS)
  const rows = polled.data?.removals ?? []
  if (rows.length === 0) return null
  return (
    <Card title="Pending removals">
      <PollStatus of={polled} />
      <Table
        rows={rows}
        keyOf={({ topicId }) => topicId}
        numeric={['Size']}
        wide={['Topic', 'Undo restores']}
        columns={{
          Topic: (row) => row.topic,
          Kind: ({ kind }) => <Badge tone="warn">{kind}</Badge>,
          Size: (row) => bytes(row.bytes),
          'Kept until': ({ deadlineMs }) =>
            deadlineMs >= NO_DEADLINE_MS ? 'a purge' : dateTime(deadlineMs),
          'Undo restores': (row) => (row.kind === 'deletion' ? 'The topic' : previousText(row)),
          Actions: (row) => (
            <div class="buttons">
              <Action
                title={`Undo ${row.topic}`}
                label="Undo"
                tone="small"
                review={() => planUndo(row)}
              />
              <Action
                title={`Purge ${row.topic}`}
                label="Purge"
                tone="small"
                review={() => planPurge(row)}
              />
            </div>
          ),
        }}
      />
      <Note>
        Size is the most that a purge would free of one copy.
        {polled.data?.next && " There are more; open a topic's page to see its own."}
      </Note>
    </Card>
  )
}
