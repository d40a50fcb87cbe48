// The list of consumer groups, for the cluster or for one topic.

import type { VNode } from 'preact'
import { isProducerGroup } from '../../model/group/name.ts'
import type { ApiGroupStatus, ApiGroupSummary, ApiListedGroup } from '../../model/http-api.ts'
import { count, plural } from '../format.ts'
import { Badge, Header, Note } from '../ui/layout.tsx'
import { Link } from '../ui/links.tsx'
import { List } from '../ui/table.tsx'

/** Named producers and cursor groups never have members, so they are neither active nor empty. */
export function GroupState({
  of: { group, kind },
  state,
}: {
  of: ApiGroupSummary
  state: string | undefined
}): VNode {
  if (isProducerGroup(group)) return <Badge tone="muted">named producer</Badge>
  if (kind === 'cursor') return <Badge tone="muted">cursor</Badge>
  return (
    <Badge tone={state === 'active' ? 'good' : state ? 'muted' : 'warn'}>
      {state ?? 'unknown'}
    </Badge>
  )
}

function Uncommitted({
  of: { partitions, records },
}: {
  of: ApiGroupStatus['uncommitted']
}): VNode {
  if (partitions === 0) return <span class="muted">0</span>
  return (
    <span class="warn">
      {count(records)} in {plural(partitions, 'partition')}
    </span>
  )
}

export function GroupList({ topic = '' }: { topic?: string }): VNode {
  return (
    <List<ApiListedGroup>
      of="groups"
      path="groups"
      query={{ status: 'true', topic }}
      keyOf={({ group }) => group}
      numeric={['Members', 'Lag', 'Without a commit', 'Held back']}
      wide={['Name']}
      sortKeys={{ Name: 'name', Lag: 'lag' }}
      columns={{
        Name: ({ group }) => <Link to="groups" name={group} />,
        State: (row) => <GroupState of={row} state={row.status?.state} />,
        Protocol: ({ kind }) => kind,
        Members: ({ status }) => count(status?.members),
        Lag: ({ status }) => count(status?.lag),
        'Without a commit': ({ status }) =>
          status && status.lag !== null ? <Uncommitted of={status.uncommitted} /> : '–',
        'Held back': ({ status }) => (
          <span class={status?.heldBack ? 'warn' : 'muted'}>{count(status?.heldBack)}</span>
        ),
      }}
      note={(rows) =>
        rows.length > 0 && (
          <Note>
            Lag counts the records after a group's commits{topic && ' in this topic'}. Records in
            partitions without a commit are counted beside it, as are those that an open transaction
            holds back.{' '}
            {rows.some(
              ({ group, status }) => !isProducerGroup(group) && typeof status?.lag !== 'number',
            ) &&
              'A dash means that a broker did not answer in time, or that you may not describe a topic of the group.'}
          </Note>
        )
      }
    >
      A group appears when its first consumer starts. Groups that you may not describe are not
      listed.
    </List>
  )
}

export function GroupsPage(): VNode {
  return (
    <>
      <Header title="Consumer groups" note="State, members and lag" />
      <GroupList />
    </>
  )
}
