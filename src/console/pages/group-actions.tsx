// The dialogs that reset a group's offsets and delete it.

import type { VNode } from 'preact'
import { droppedLines } from '../../model/group/dropped-records.ts'
import { isProducerGroup } from '../../model/group/name.ts'
import type { ApiGroup, ApiReset } from '../../model/http-api.ts'
import { hasEffect, totalsOf } from '../../model/plan/reset-effect.ts'
import { get, pathOf, post, remove } from '../api.ts'
import { count, plural } from '../format.ts'
import type { Fields } from '../hooks.ts'
import { type Denied, requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { PositionFields, partitionOf, positionOf } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'

type Move = ApiReset['partitions'][number]

function effectText({ committed, skipped, repeated, restarted }: Move): string {
  const effects = [
    committed === null && 'first commit',
    skipped > 0 && `skips ${count(skipped)}`,
    repeated > 0 && `repeats ${count(repeated)}`,
    restarted > 0 && `retries ${count(restarted)}`,
  ]
  return effects.filter(Boolean).join(', ') || 'none'
}

function ResetNotices({ group, moves }: { group: ApiGroup; moves: readonly Move[] }): VNode {
  const unfinished = moves.flatMap(droppedLines)
  const { heldBack } = totalsOf(moves)
  return (
    <>
      {unfinished.length > 0 && (
        <div class="notice warn">
          These unfinished records will never run:
          <ul>
            {unfinished.map((line) => (
              <li key={line}>{line}</li>
            ))}
          </ul>
        </div>
      )}
      {heldBack > 0 && (
        <p class="notice warn">
          An open transaction keeps the group {plural(heldBack, 'record')} before that position.
        </p>
      )}
      {group.state === 'active' && (
        <p class="notice warn">
          The group has {plural(group.members.length, 'member')}. Stop its consumers before you
          confirm.
        </p>
      )}
    </>
  )
}

/** Error texts would only make the request large. */
function confirmationOf({ topicId, partitions }: ApiReset): object {
  return {
    topicId,
    partitions: partitions.map(({ partition, committed, offset, skipped, dropped }) => ({
      partition,
      committed,
      offset,
      skipped,
      dropped: dropped && {
        waitingRecords: dropped.waitingRecords.map((each) => ({ offset: each.offset })),
      },
    })),
  }
}

async function planReset(name: string, field: Fields): Promise<Plan> {
  const path = pathOf('groups', name)
  const topic = field('topic')
  await requireGrant('consume', topic)
  const body = { topic, to: positionOf(field), ...partitionOf(field), dryRun: true }
  const [preview, group] = await Promise.all([
    post<ApiReset>(`${path}/reset`, body),
    get<ApiGroup>(path),
  ])
  const { partitions } = preview
  const changed = partitions.filter((each) => hasEffect({ ...each, previous: each.committed }))
  const notices = <ResetNotices group={group} moves={partitions} />
  if (changed.length === 0)
    return {
      summary:
        totalsOf(partitions).heldBack > 0 ? notices : <p>The group is already at that position.</p>,
    }
  // A first commit in a partition that never had a record changes nothing that consumers read.
  const unused = new Set(
    group.partitions
      .filter((each) => each.topic === topic && each.end === 0)
      .map(({ partition }) => partition),
  )
  const rows = changed.filter(
    ({ partition, committed, offset }) =>
      committed !== null || offset > 0 || !unused.has(partition),
  )
  const [same, empty] = [partitions.length - changed.length, changed.length - rows.length]
  return {
    summary: (
      <>
        <p>
          Move <strong>{name}</strong> on <strong>{topic}</strong>? Its consumers will repeat or
          skip the records in between.
        </p>
        {rows.length > 0 && (
          <Table
            rows={rows}
            numeric={['Committed', 'New offset', 'Effect']}
            columns={{
              Partition: ({ partition }) => partition,
              Committed: ({ committed }) => (committed === null ? 'none' : count(committed)),
              'New offset': ({ offset }) => count(offset),
              Effect: effectText,
            }}
          />
        )}
        {notices}
        {same + empty > 0 && (
          <p class="muted">
            Not listed:{' '}
            {[
              same > 0 && plural(same, 'unchanged partition'),
              empty > 0 && `${plural(empty, 'empty partition')} set to 0`,
            ]
              .filter(Boolean)
              .join(' and ')}
            .
          </p>
        )}
      </>
    ),
    danger: 'Reset offsets',
    apply: () =>
      post(`${path}/reset`, { topic, to: { previewed: confirmationOf(preview) } }).then(
        () => 'The offsets were reset.',
      ),
  }
}

function planDelete({ group, partitions }: ApiGroup): Plan {
  const commits = partitions.filter(({ committed }) => committed !== null).length
  return {
    summary: (
      <p>
        Delete <strong>{group}</strong>?{' '}
        {isProducerGroup(group)
          ? 'This frees the name for any producer.'
          : `Its commits in ${plural(commits, 'partition')} are lost, so its consumers will start afresh and repeat or skip records.`}{' '}
        This cannot be undone.
      </p>
    ),
    danger: 'Delete group',
    typed: group.trim(),
    async apply() {
      await remove(pathOf('groups', group))
      location.hash = '#/groups'
      return `Deleted ${group}.`
    },
  }
}

export function GroupActions({ group, denied }: { group: ApiGroup; denied: Denied }): VNode {
  const topics = [...new Set(group.partitions.map(({ topic }) => topic))]
  const active =
    group.state === 'active' &&
    `the group has ${plural(group.members.length, 'member')}; stop its consumers first`
  return (
    <>
      <Action
        title="Delete group"
        tone="risky"
        blocked={denied.delete ?? active}
        review={() => planDelete(group)}
      />
      {topics.length > 0 && !isProducerGroup(group.group) && (
        <Action
          title="Reset offsets"
          tone="primary"
          blocked={denied.consume}
          review={(field) => planReset(group.group, field)}
        >
          <label>
            Topic
            <select name="topic">
              {topics.map((topic) => (
                <option key={topic}>{topic}</option>
              ))}
            </select>
          </label>
          <PositionFields label="Reset to" first="earliest" />
        </Action>
      )}
    </>
  )
}
