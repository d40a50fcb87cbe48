// The dialog that sends a dead letter to a topic again. client/run/dead-letter.ts writes its headers.

import type { VNode } from 'preact'
import { printable } from '../../base/printable.ts'
import type { ApiRecord, ApiTopic } from '../../model/http-api.ts'
import { get, pathOf } from '../api.ts'
import { requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { planWrite } from './write-record.tsx'

const HEADER_PREFIX = 'eastguard.dead-letter.'

function headerOf({ headers }: ApiRecord, name: string): string | undefined {
  const value = headers.find(({ key }) => key === HEADER_PREFIX + name)?.value
  return typeof value === 'string' ? value : undefined
}

async function planResend(letter: ApiRecord, name: string): Promise<Plan> {
  await requireGrant('produce', name)
  const topic = await get<ApiTopic>(pathOf('topics', name))
  // A keyless record gets this key in a compacted dead-letter topic.
  const addedKey = ['topic', 'partition', 'offset'].map((each) => headerOf(letter, each)).join(':')
  const record = {
    key: letter.key === addedKey ? null : letter.key,
    value: letter.value,
    headers: letter.headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)),
  }
  const summary = (
    <>
      <p>
        Send this record to <strong>{name}</strong>, with its original key, value and headers? The
        dead letter stays where it is. This cannot be undone.
      </p>
      {name === headerOf(letter, 'topic') && (
        <p class="notice warn">
          The record came from this topic. Every group that reads the topic gets it again, after any
          newer records of its key.
        </p>
      )}
    </>
  )
  return planWrite(topic, record, summary)
}

/** Shows nothing for a record that is not a dead letter. */
export function Resend({ record }: { record: ApiRecord }): VNode | null {
  if (!record.headers.some(({ key }) => key.startsWith(HEADER_PREFIX))) return null
  const group = headerOf(record, 'group')
  return (
    <Action
      title="Resend"
      tone="small"
      blocked={
        headerOf(record, 'part') !== undefined &&
        'this is only a part of a record that was too large for the dead-letter topic'
      }
      review={(field) => planResend(record, field('topic').trim())}
    >
      <label>
        Topic
        <input name="topic" autocomplete="off" required pattern=".*\S.*" />
      </label>
      <p class="muted">
        Choose a topic that only{' '}
        {group === undefined ? "the record's group" : `the group ${printable(group)}`} reads.
      </p>
    </Action>
  )
}
