// A topic's scheduled records: their counts, those that are due first, a search by id, and cancelling.

import type { VNode } from 'preact'
import { printable } from '../../base/printable.ts'
import type {
  ApiCancelled,
  ApiSchedule,
  ApiScheduleSummary,
  ApiTopic,
} from '../../model/http-api.ts'
import { changePath, pathOf, post, queryOf, refusal } from '../api.ts'
import { count, dateTime, duration } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { useRoute } from '../route.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Empty, Note, PollStatus, Stats } from '../ui/layout.tsx'
import { SearchField, Table } from '../ui/table.tsx'
import { Preview } from './record.tsx'
import { useMatches } from './schedule-search.ts'
import { type TopicProps, typedIfCritical } from './topic-actions.tsx'

const RECORDS_SHOWN = 100

function planCancel(topic: ApiTopic, { scheduleId, cron }: ApiSchedule): Plan {
  return {
    summary: (
      <p>
        Cancel <strong>{printable(scheduleId)}</strong>?{' '}
        {cron === null ? 'The record will not be delivered.' : 'It will have no further tick.'} This
        cannot be undone.
      </p>
    ),
    danger: 'Do not deliver',
    typed: typedIfCritical(topic),
    async apply() {
      const path = changePath(topic, 'schedules/cancel')
      const { results } = await post<ApiCancelled>(path, { scheduleIds: [scheduleId] })
      const outcome = results[0]?.outcome
      if (outcome === 'cancelled') return 'The record was cancelled.'
      if (outcome === 'too-late') throw refusal('it is too late: the record has been delivered')
      throw refusal('no record waits under this id any more')
    },
  }
}

function Rows({ topic, denied, rows }: TopicProps & { rows: readonly ApiSchedule[] }): VNode {
  return (
    <Table
      rows={rows}
      keyOf={({ scheduleId }) => scheduleId}
      wide={['Id', 'Value']}
      columns={{
        Id: ({ scheduleId }) => <Preview of={scheduleId} view="text" length={60} />,
        Due: ({ dueMs }) => (dueMs === null ? 'never' : dateTime(dueMs)),
        Repeats: ({ cron, timeZone }) => (cron === null ? '–' : printable(`${cron} (${timeZone})`)),
        Key: ({ key }) => <Preview of={key} view="" length={40} />,
        Value: ({ value }) => <Preview of={value} view="" />,
        Actions: (record) => (
          <Action
            title={`Cancel ${printable(record.scheduleId).slice(0, 60)}`}
            label="Cancel"
            tone="small"
            blocked={denied.produce}
            review={() => planCancel(topic, record)}
          />
        ),
      }}
    />
  )
}

function Matches({ prefix, ...props }: TopicProps & { prefix: string }): VNode {
  const matches = useMatches(props.topic.name, prefix, RECORDS_SHOWN)
  const { records, next } = matches.data ?? {}
  if (records === undefined) return <PollStatus of={matches} />
  if (records.length === 0) return <Empty title="No matching ids">Try a shorter search.</Empty>
  return (
    <>
      <Rows {...props} rows={records} />
      <Note>
        In the order in which they were scheduled.{' '}
        {next !== null && 'More may match; type more of the id.'}
      </Note>
    </>
  )
}

function Upcoming({ summary, ...props }: TopicProps & { summary: ApiScheduleSummary }): VNode {
  const { waiting, recurring, upcoming } = summary
  if (waiting + recurring === 0)
    return (
      <Empty title="No scheduled records">
        Records that producers send with a delay or a due time wait here.
      </Empty>
    )
  return (
    <>
      <Rows {...props} rows={upcoming} />
      {waiting + recurring > upcoming.length && (
        <Note>These {count(upcoming.length)} are due first. Search by id for the others.</Note>
      )}
    </>
  )
}

export function Schedules(props: TopicProps): VNode {
  const { search = '' } = useRoute().query
  const mayRead = props.denied.consume === undefined
  const query = queryOf({ upcoming: mayRead ? RECORDS_SHOWN : 0 })
  const path = `${pathOf('topics', props.topic.name)}/schedules/summary?${query}`
  const polled = usePoll<ApiScheduleSummary>(path, 5000)
  const summary = polled.data
  if (summary === undefined) return <PollStatus of={polled} />
  const { waiting, recurring, nextDueMs, lateMs } = summary
  return (
    <>
      <PollStatus of={polled} />
      <Stats
        values={{
          Waiting: count(waiting),
          Recurring: count(recurring),
          'Next due': nextDueMs === null ? 'none' : dateTime(nextDueMs),
          'Late by': lateMs === 0 ? 'on time' : duration(lateMs),
        }}
      />
      {mayRead ? (
        <section class="card schedules" aria-label="List of scheduled records">
          <div class="bar">
            <SearchField label="Id starts with" search={search} />
          </div>
          {search ? (
            <Matches {...props} prefix={search} />
          ) : (
            <Upcoming {...props} summary={summary} />
          )}
        </section>
      ) : (
        <p class="muted">The records are shown only to users with consume on the topic.</p>
      )}
    </>
  )
}
