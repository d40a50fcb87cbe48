// The dialog that publishes a record.

import type { VNode } from 'preact'
import type { ApiTopic } from '../../model/http-api.ts'
import type { Fields } from '../hooks.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { partitionOf } from '../ui/position.tsx'
import type { TopicProps } from './topic-actions.tsx'
import { planWrite } from './write-record.tsx'

function planRecord(topic: ApiTopic, field: Fields): Plan {
  const { name } = topic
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
    value: field('tombstone') ? null : field('value'),
    headers,
    ...partitionOf(field),
  }
  const summary = (
    <>
      <p>
        Publish this record to {field('partition') && `partition ${field('partition')} of `}
        <strong>{name}</strong> {record.key ? `with key ${record.key}` : 'without a key'}? This
        cannot be undone.
      </p>
      {record.value === null ? (
        <p class="notice warn">Its value is null, so compaction deletes the key.</p>
      ) : (
        <pre>{record.value || <em class="muted">empty value</em>}</pre>
      )}
      {headers.map(({ key, value }, i) => (
        <p key={i}>
          <span class="muted">Header {key}:</span> <code>{value}</code>
        </p>
      ))}
    </>
  )
  return planWrite(topic, record, summary)
}

export function Publish({ topic, denied }: TopicProps): VNode {
  const isCompacted = topic.cleanupPolicy !== 'delete'
  return (
    <Action
      title="Publish record"
      tone="primary"
      blocked={denied.produce}
      review={(field) => planRecord(topic, field)}
    >
      <label>
        Key{!isCompacted && ' (optional)'}
        <input name="key" autocomplete="off" required={isCompacted} />
      </label>
      <label>
        Value
        <textarea name="value" rows={6} spellcheck={false} />
      </label>
      {isCompacted && (
        <label class="inline">
          <input name="tombstone" type="checkbox" />
          Send a tombstone instead
        </label>
      )}
      <label>
        Headers (optional, one name=value per line)
        <textarea name="headers" rows={3} spellcheck={false} />
      </label>
      <label>
        Partition (optional)
        <input name="partition" type="number" min={0} max={topic.partitions - 1} />
      </label>
    </Action>
  )
}
