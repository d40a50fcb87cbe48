// The dialogs that reset a group's offsets and delete it.

import type { VNode } from 'preact'
import { droppedLines } from '../../model/group/dropped-records.ts'
import { isProducerGroup } from '../../model/group/name.ts'
import type { ApiGroup, ApiReset } from '../../model/http-api.ts'
import { pathOf, post, queryOf, remove } from '../api.ts'
import { count, plural } from '../format.ts'
import type { Fields } from '../hooks.ts'
import { type Denied, requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { exactPosition, PositionFields, partitionOf, positionOf } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'

function effectOf({ committed, offset, dropped }: ApiReset['partitions'][number]): string {
  if (committed === null) return 'first commit'
  return offset < committed
    ? `repeats ${count(committed - offset)}`
    : `skips ${count(dropped?.records ?? offset - committed)}`
}

async function planReset(group: ApiGroup, field: Fields): Promise<Plan> {
  const path = `${pathOf('groups', group.group)}/reset`
  const topic = field('topic')
  await requireGrant('consume', topic)
  const { topicId, partitions } = await post<ApiReset>(path, {
    topic,
    to: positionOf(field),
    ...partitionOf(field),
    dryRun: true,
  })
  const moved = partitions.filter(({ committed, offset }) => committed !== offset)
  if (moved.length === 0) return { summary: <p>The group is already at that position.</p> }
  // A first commit in a partition that never had a record changes nothing that consumers read.
  const unused = new Set(
    group.partitions
      .filter((each) => each.topic === topic && each.end === 0)
      .map(({ partition }) => partition),
  )
  const rows = moved.filter(
    ({ partition, committed, offset }) =>
      committed !== null || offset > 0 || !unused.has(partition),
  )
  const unfinished = moved.flatMap(droppedLines)
  const [same, empty] = [partitions.length - moved.length, moved.length - rows.length]
  return {
    summary: (
      <>
        <p>
          Move <strong>{group.group}</strong> on <strong>{topic}</strong>? Its consumers will repeat
          or skip the records in between.
        </p>
        {rows.length > 0 && (
          <Table
            rows={rows}
            numeric={['Committed', 'New offset', 'Effect']}
            columns={{
              Partition: ({ partition }) => partition,
              Committed: ({ committed }) => (committed === null ? 'none' : count(committed)),
              'New offset': ({ offset }) => count(offset),
              Effect: effectOf,
            }}
          />
        )}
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
      post(`${path}?${queryOf({ topicId })}`, { topic, to: exactPosition(moved) }).then(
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
          blocked={denied.consume ?? active}
          review={(field) => planReset(group, field)}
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
