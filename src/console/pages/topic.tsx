// One topic: its tabs and the dialog that publishes a record.

import type { VNode } from 'preact'
import type { ApiProduced, ApiTopic } from '../../model/http-api.ts'
import { pathOf, post } from '../api.ts'
import { count, duration } from '../format.ts'
import { type Fields, usePoll } from '../hooks.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Card, Header, PollStatus } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { Ranges } from './ranges.tsx'
import { Records } from './records.tsx'

const TABS = { '': 'Ranges', records: 'Records', policy: 'Policy' }

function planRecord(name: string, field: Fields): Plan {
  const headers = field('headers')
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => {
      // The name ends at the first '=' or ':', as in `eg-cli -H`.
      const [typed = ''] = line.split(/[=:]/)
      return { key: typed.trim(), value: line.slice(typed.length + 1).trim() }
    })
  const record = {
    key: field('key') || null,
    value: field('value'),
    headers,
    ...(field('partition') && { partition: Number(field('partition')) }),
  }
  return {
    summary: (
      <>
        <p>
          Publish this record to {field('partition') && `partition ${field('partition')} of `}
          <strong>{name}</strong> {record.key ? `with key ${record.key}` : 'without a key'}? This
          cannot be undone.
        </p>
        <pre>{record.value}</pre>
        {headers.map(({ key, value }, i) => (
          <p key={i}>
            <span class="muted">Header {key}:</span> <code>{value}</code>
          </p>
        ))}
      </>
    ),
    async apply() {
      const { results } = await post<ApiProduced>(`${pathOf('topics', name)}/records`, {
        records: [record],
      })
      return `Stored in partition ${results[0]?.partition} at offset ${results[0]?.offset}.`
    },
  }
}

function tabOf(tab: string, topic: ApiTopic): VNode {
  if (tab === 'records') return <Records name={topic.name} />
  if (tab !== 'policy') return <Ranges topic={topic} />
  return (
    <Card title="Policy">
      <Table
        rows={Object.entries(topic.policy)}
        columns={{ Key: ([key]) => <code>{key}</code>, Value: ([, value]) => value }}
      />
    </Card>
  )
}

function summaryOf({ partitions, activeRanges, replicationFactor, retentionMs }: ApiTopic): string {
  return `Partitions ${count(partitions)} · Active ranges ${count(activeRanges)} · Replicas ${replicationFactor} · Retention ${duration(retentionMs)}`
}

export function TopicPage({ name, tab }: { name: string; tab: string }): VNode {
  const path = pathOf('topics', name)
  const polled = usePoll<ApiTopic>(path)
  return (
    <>
      <Header title={name} note={polled.data ? summaryOf(polled.data) : 'Topic'}>
        <Action title="Publish record" review={(field) => planRecord(name, field)}>
          <label>
            Key (optional)
            <input name="key" autocomplete="off" />
          </label>
          <label>
            Value
            <textarea name="value" rows={6} spellcheck={false} />
          </label>
          <label>
            Headers (optional, one name=value per line)
            <textarea name="headers" rows={2} spellcheck={false} />
          </label>
          <label>
            Partition (optional)
            <input name="partition" type="number" min={0} />
          </label>
        </Action>
      </Header>
      <nav class="tabs" aria-label="Topic">
        {Object.entries(TABS).map(([id, label]) => (
          <a key={id} href={`#/${path}/${id}`} aria-current={tab === id && 'page'}>
            {label}
          </a>
        ))}
      </nav>
      <PollStatus of={polled} />
      {polled.data && tabOf(tab, polled.data)}
    </>
  )
}
