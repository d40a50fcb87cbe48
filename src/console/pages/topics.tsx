// The topic list and the dialog that creates a topic.

import type { VNode } from 'preact'
import type { ApiTopicSummary } from '../../model/http-api.ts'
import { pathOf, post } from '../api.ts'
import { count, dateTime, duration } from '../format.ts'
import type { Fields } from '../hooks.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Header } from '../ui/layout.tsx'
import { SearchTable } from '../ui/table.tsx'

export function TopicLink({ name }: { name: string }): VNode {
  return <a href={`#/${pathOf('topics', name)}`}>{name}</a>
}

function planTopic(field: Fields): Plan {
  const name = field('name').trim()
  const policy = Object.entries({
    partitions: Number(field('partitions')),
    replication_factor: Number(field('replicas')),
    retention_ms: Number(field('hours')) * 3_600_000,
  }).filter(([, value]) => value > 0)
  const settings = policy.map((pair) => pair.join(' = ')).join(', ') || 'the default policy'
  return {
    summary: (
      <p>
        Create <strong>{name}</strong> with {settings}?
      </p>
    ),
    async apply() {
      await post('topics', { name, policy: Object.fromEntries(policy) })
      location.hash = `#/${pathOf('topics', name)}`
      return `Created ${name}.`
    },
  }
}

export function TopicsPage(): VNode {
  return (
    <>
      <Header title="Topics" note="Partitioned, replicated logs">
        <Action title="Create topic" review={planTopic}>
          <label>
            Name
            <input name="name" autocomplete="off" required />
          </label>
          <label>
            Partitions
            <input name="partitions" type="number" min={1} />
          </label>
          <label>
            Replication factor
            <input name="replicas" type="number" min={1} />
          </label>
          <label>
            Retention in hours
            <input name="hours" type="number" min={1} />
          </label>
          <p class="muted">Empty fields use the broker's defaults.</p>
        </Action>
      </Header>
      <SearchTable<ApiTopicSummary>
        of="topics"
        keyOf={({ name }) => name}
        numeric={['Partitions', 'Ranges', 'Replicas', 'Retention', 'Created']}
        columns={{
          Name: ({ name }) => <TopicLink name={name} />,
          Partitions: ({ partitions }) => count(partitions),
          Ranges: ({ activeRanges }) => count(activeRanges),
          Replicas: ({ replicationFactor }) => replicationFactor,
          Retention: ({ retentionMs }) => duration(retentionMs),
          Created: ({ createdAtMs }) => dateTime(createdAtMs),
        }}
      >
        Create a topic to start writing records.
      </SearchTable>
    </>
  )
}
