// One consumer group: its lag, partitions and members.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { isProducerGroup } from '../../model/group/name.ts'
import type { ApiGroup, ApiGroupPartition } from '../../model/http-api.ts'
import { pathOf } from '../api.ts'
import { count, plural, spans } from '../format.ts'
import { useHistory, usePoll } from '../hooks.ts'
import { useDenied } from '../permissions.ts'
import { Card, Header, PollStatus, Stats } from '../ui/layout.tsx'
import { Link } from '../ui/links.tsx'
import { Plot } from '../ui/plot.tsx'
import { Table } from '../ui/table.tsx'
import { GroupActions } from './group-actions.tsx'
import { GroupState } from './groups.tsx'
import { WaitingRecords } from './waiting-records.tsx'

/** Without a commit, all of a partition's records may be unread. */
function unread({ lag, start, end }: ApiGroupPartition): number {
  return lag ?? (end === null ? Number.MAX_SAFE_INTEGER : end - start)
}

function Lag({ row }: { row: ApiGroupPartition }): VNode {
  const { topic, partition, committed, start, end, lag } = row
  if (end === null || unread(row) === 0) return <span>{end === null ? '–' : '0'}</span>
  const next = `#/${pathOf('topics', topic)}/records?partition=${partition}&offset=${Math.max(start, committed ?? 0)}`
  return (
    <a href={next} class={lag === null ? 'warn' : ''} title="Show the next records">
      {lag === null ? `up to ${count(end - start)}` : count(lag)}
    </a>
  )
}

function Partitions({ group: { partitions, members } }: { group: ApiGroup }): VNode {
  const [onlyBehind, setOnlyBehind] = useState(false)
  const clients = new Map(members.map(({ memberId, clientId }) => [memberId, clientId]))
  const filter = (
    <label class="inline">
      <input type="checkbox" checked={onlyBehind} onChange={() => setOnlyBehind(!onlyBehind)} />
      Only those with unread records
    </label>
  )
  return (
    <Card title="Partitions" tools={filter}>
      <Table
        rows={
          onlyBehind
            ? partitions.filter((row) => unread(row) + (row.heldBack ?? 0) > 0)
            : partitions
        }
        keyOf={({ topic, partition }) => `${topic}/${partition}`}
        numeric={['Partition', 'Committed', 'Log end', 'Lag']}
        wide={['Topic']}
        sortBy={{ Lag: unread }}
        columns={{
          Topic: ({ topic }) => <Link to="topics" name={topic} />,
          Partition: ({ partition }) => partition,
          Committed: ({ committed }) =>
            committed === null ? <span class="muted">none</span> : count(committed),
          'Log end': ({ end }) => count(end),
          Lag: (row) => (
            <>
              <Lag row={row} />
              {Boolean(row.heldBack) && (
                <span class="warn"> + {count(row.heldBack)} held back</span>
              )}
            </>
          ),
          Owner: ({ memberId }) =>
            memberId === null ? (
              <span class="muted">none</span>
            ) : (
              <span class="owner" title={memberId}>
                {clients.get(memberId)}{' '}
                <code class="muted">
                  ({memberId.length > 12 ? `…${memberId.slice(-8)}` : `member ${memberId}`})
                </code>
              </span>
            ),
        }}
      />
    </Card>
  )
}

function Members({ group: { members, hasHiddenTopics } }: { group: ApiGroup }): VNode {
  return (
    <Card title="Members">
      <Table
        rows={members}
        wide={['Assignment']}
        columns={{
          Client: ({ clientId }) => clientId || '–',
          Member: ({ memberId }) => <code>{memberId}</code>,
          Assignment: ({ assignment }) =>
            assignment
              .map(({ topic, partitions }) => `${topic}: ${spans(partitions) || 'none'}`)
              .join('; ') || (hasHiddenTopics ? 'unknown' : 'none'),
        }}
      />
    </Card>
  )
}

/** Caveats about the total lag. */
function Warnings({
  group: { uncommitted, partitions, lag, heldBack, hasHiddenTopics },
}: {
  group: ApiGroup
}): VNode {
  const missed = partitions.reduce(
    (sum, { start, committed }) => sum + Math.max(0, start - (committed ?? start)),
    0,
  )
  const warnings = [
    hasHiddenTopics
      ? 'The lag is unknown, because the group reads topics that you may not describe. This page leaves them out.'
      : lag === null && 'The lag is unknown, because the leader of a partition is unreachable.',
    heldBack !== null &&
      heldBack > 0 &&
      `The lag leaves out ${plural(heldBack, 'record')} that the group cannot read until an open transaction ends.`,
    uncommitted.partitions > 0 &&
      `The lag leaves out ${plural(uncommitted.records, 'record')} in ${plural(uncommitted.partitions, 'partition')} without a commit.`,
    missed > 0 &&
      `The lag includes ${plural(missed, 'record')} that retention or a trim deleted before the group read them.`,
  ].filter((warning) => warning !== false)
  return (
    <>
      {warnings.map((warning) => (
        <p key={warning} class="notice warn">
          {warning}
        </p>
      ))}
    </>
  )
}

export function GroupPage({ name }: { name: string }): VNode {
  const polled = usePoll<ApiGroup>(pathOf('groups', name))
  const denied = useDenied('group', name)
  const group = polled.data
  const history = useHistory(group, ({ lag }) => [lag])
  const topics = [...new Set(group?.partitions.map(({ topic }) => topic))]
  const isProducer = isProducerGroup(name)
  return (
    <>
      <Header
        title={name}
        note={
          group ? (
            <>
              {isProducer ? 'Registration' : `Consumer group · ${group.kind} protocol`}{' '}
              <GroupState of={group} state={group.state} />
            </>
          ) : (
            'Consumer group'
          )
        }
      >
        {group && denied && <GroupActions group={group} denied={denied} />}
      </Header>
      <PollStatus of={polled} />
      {group && isProducer && (
        <Card title="Topics written under this name">
          <Table rows={topics} columns={{ Topic: (topic) => <Link to="topics" name={topic} /> }} />
        </Card>
      )}
      {group && !isProducer && (
        <>
          <Stats
            values={{
              'Total lag': count(group.lag),
              Members: count(group.members.length),
              Topics: count(group.hasHiddenTopics ? null : topics.length),
            }}
          />
          <Warnings group={group} />
          {group.kind === 'native' && denied && (
            <WaitingRecords
              group={name}
              denied={denied}
              lags={group.lag === null ? undefined : group.partitions}
            />
          )}
          <Plot title="Lag" series={['Records behind']} points={history} format={count} />
          {group.members.length > 0 && <Members group={group} />}
          <Partitions group={group} />
        </>
      )}
    </>
  )
}
