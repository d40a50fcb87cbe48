// Consumer groups: the list, one group's lag, and the dialog that resets offsets.

import type { VNode } from 'preact'
import type { ApiGroup, ApiGroupSummary, ApiReset } from '../../model/http-api.ts'
import { pathOf, post } from '../api.ts'
import { count } from '../format.ts'
import { type Fields, useHistory, usePoll } from '../hooks.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Card, Empty, Header, PollStatus, Stats } from '../ui/layout.tsx'
import { Plot } from '../ui/plot.tsx'
import { PositionFields, positionOf } from '../ui/position.tsx'
import { SearchTable, Table } from '../ui/table.tsx'
import { TopicLink } from './topics.tsx'

function Lag({ group }: { group: string }): VNode {
  const { data, error } = usePoll<ApiGroup>(pathOf('groups', group), 10_000)
  return <span title={error?.message}>{error ? 'unknown' : count(data?.lag)}</span>
}

export function GroupsPage(): VNode {
  return (
    <>
      <Header title="Consumer groups" note="Committed offsets and lag" />
      <SearchTable<ApiGroupSummary>
        of="groups"
        keyOf={({ group }) => group}
        numeric={['Lag']}
        columns={{
          Name: ({ group }) => <a href={`#/${pathOf('groups', group)}`}>{group}</a>,
          Protocol: ({ kind }) => <Badge tone="muted">{kind}</Badge>,
          Lag: ({ group }) => <Lag group={group} />,
        }}
      >
        Start one with <code>eg-cli consume TOPIC --group NAME</code>.
      </SearchTable>
    </>
  )
}

async function planReset(group: string, field: Fields): Promise<Plan> {
  const path = `${pathOf('groups', group)}/reset`
  const request = {
    topic: field('topic'),
    to: positionOf(field('start'), field('at')),
    ...(field('partition') && { partition: Number(field('partition')) }),
  }
  const { partitions } = await post<ApiReset>(path, { ...request, dryRun: true })
  return {
    summary: (
      <>
        <p>
          Move <strong>{group}</strong> on <strong>{request.topic}</strong>? Its consumers will
          repeat or skip the records in between.
        </p>
        <Table
          rows={partitions}
          numeric={['Committed', 'New offset']}
          columns={{
            Partition: ({ partition }) => partition,
            Committed: ({ committed }) => count(committed),
            'New offset': ({ offset }) => count(offset),
          }}
        />
      </>
    ),
    apply: () => post(path, request).then(() => 'The offsets were reset.'),
  }
}

function GroupTables({ group: { members, partitions } }: { group: ApiGroup }): VNode {
  return (
    <>
      <Card title="Partitions">
        <Table
          rows={partitions}
          numeric={['Partition', 'Committed', 'Log end', 'Lag']}
          columns={{
            Topic: ({ topic }) => <TopicLink name={topic} />,
            Partition: ({ partition }) => partition,
            Committed: ({ committed }) => count(committed),
            'Log end': ({ end }) => count(end),
            Lag: ({ lag }) => count(lag),
          }}
        />
      </Card>
      <Card title="Members">
        {members.length === 0 ? (
          <Empty title="No members">No consumer of this group is running.</Empty>
        ) : (
          <Table
            rows={members}
            columns={{
              Member: ({ memberId }) => <code>{memberId}</code>,
              Client: ({ clientId }) => clientId,
              Assignment: ({ assignment }) =>
                assignment.map((each) => `${each.topic}: ${each.partitions.join(', ')}`).join('; '),
            }}
          />
        )}
      </Card>
    </>
  )
}

export function GroupPage({ name }: { name: string }): VNode {
  const polled = usePoll<ApiGroup>(pathOf('groups', name))
  const group = polled.data
  const history = useHistory(group, ({ lag }) => [lag])
  const topics = [...new Set(group?.partitions.map(({ topic }) => topic))]
  return (
    <>
      <Header title={name} note="Consumer group">
        {topics.length > 0 && (
          <Action title="Reset offsets" review={(field) => planReset(name, field)}>
            {group?.members.length !== 0 && (
              <p class="notice warn">Stop the group's consumers first.</p>
            )}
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
      </Header>
      <PollStatus of={polled} />
      {group && (
        <>
          <Stats
            values={{
              'Total lag': count(group.lag),
              Members: count(group.members.length),
              Topics: count(topics.length),
              Protocol: group.kind,
            }}
          />
          <Plot title="Lag" series={['Records behind']} points={history} format={count} />
          <GroupTables group={group} />
        </>
      )}
    </>
  )
}
