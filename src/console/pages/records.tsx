// The record browser. The URL holds its search.

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ApiRecord, ApiTopic } from '../../model/http-api.ts'
import { pathOf, queryOf } from '../api.ts'
import { count, dateTime, sentence } from '../format.ts'
import { type Fields, useChanges } from '../hooks.ts'
import { hashWith, type Query, updateQuery, useRoute } from '../route.ts'
import { download } from '../ui/export.tsx'
import { Badge, Empty, Failure } from '../ui/layout.tsx'
import { PositionFields, positionOf } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'
import { Preview, RecordDetail } from './record.tsx'
import { asJsonLines, asRequestBody } from './record-export.ts'
import { type Found, RECORDS_MAX, type Search, useRecords } from './record-search.ts'
import type { TopicProps } from './topic-actions.tsx'

/** The broker's limit for one read. */
const READ_PARTITIONS_MAX = 512

const idOf = ({ partition, offset }: ApiRecord): string => `${partition}/${offset}`

function searchOf({
  from = '',
  offset = '',
  timestamp = '',
  partition = '',
  contains = '',
  ignoreCase = '',
  live,
}: Query): Search {
  const query = {
    partition,
    contains,
    ignoreCase,
    searchHeaders: 'true',
    decode: 'true',
    skipLost: 'true',
  }
  if (live) return { mode: 'live', query }
  if (from + offset + timestamp === '')
    return { mode: 'latest', query: { ...query, last: RECORDS_MAX } }
  return { mode: 'forward', query: { ...query, from, offset, timestamp } }
}

function queryIn(form: HTMLFormElement): Record<string, string | number> {
  const data = new FormData(form)
  const field: Fields = (name) => (data.get(name) as string | null) ?? ''
  const start = positionOf(field)
  const from = start === 'latest' ? {} : typeof start === 'string' ? { from: start } : start
  return {
    ...from,
    partition: field('partition'),
    contains: field('filter'),
    ignoreCase: field('ignoreCase'),
  }
}

function Filters({
  query,
  isLive,
  onSearch,
  onStop,
}: {
  query: Query
  isLive: boolean
  onSearch: (query: Record<string, string | number>) => void
  onStop: () => void
}): VNode {
  const { from, offset, timestamp, partition, contains = '', ignoreCase } = query
  const first = offset ? 'offset' : timestamp ? 'timestamp' : (from ?? 'latest')
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    onSearch(queryIn(event.currentTarget as HTMLFormElement))
  }
  return (
    <form class="filters" onSubmit={onSubmit}>
      <PositionFields
        label="Start at"
        first={first}
        at={offset ?? timestamp}
        partition={partition}
      />
      <label class="wide">
        Key, value or header contains
        <input name="filter" type="search" maxLength={200} defaultValue={contains} />
      </label>
      <label class="inline">
        <input
          name="ignoreCase"
          type="checkbox"
          value="true"
          defaultChecked={ignoreCase === 'true'}
        />
        Ignore case
      </label>
      <button type="submit">Search</button>
      <button
        type="button"
        onClick={({ currentTarget: { form } }) =>
          form && !isLive ? onSearch({ ...queryIn(form), live: 'true' }) : onStop()
        }
      >
        {isLive ? 'Stop tail' : 'Live tail'}
      </button>
    </form>
  )
}

function summaryOf({ records, matched, scanned }: Found, mode: Search['mode']): string {
  const shown =
    matched > records.length
      ? `The newest ${count(records.length)} of ${count(matched)}`
      : count(records.length)
  const scope = mode === 'latest' ? ` (the last ${RECORDS_MAX} of each partition)` : ''
  return `${shown} shown, ${count(scanned)} scanned${scope}`
}

function RecordTable({
  topic,
  records,
  view,
  first,
}: {
  topic: string
  records: readonly ApiRecord[]
  view: string
  first: string
}): VNode {
  const [open, setOpen] = useState<ReadonlySet<string>>(new Set([first]))
  const toggle = (id: string): void =>
    setOpen(new Set(open.has(id) ? [...open].filter((each) => each !== id) : [...open, id]))
  return (
    <Table
      rows={records}
      keyOf={idOf}
      numeric={['Partition', 'Offset']}
      wide={['Key', 'Value']}
      columns={{
        Time: ({ timestamp }) => dateTime(timestamp),
        Partition: ({ partition }) => partition,
        Offset: ({ offset }) => offset,
        Key: ({ key, decodedKey }) => <Preview of={key} decoded={decodedKey} view={view} />,
        Value: (record) => (
          <button
            type="button"
            class="expand"
            aria-expanded={open.has(idOf(record))}
            onClick={() => toggle(idOf(record))}
          >
            <Preview of={record.value} decoded={record.decodedValue} view={view} />
          </button>
        ),
      }}
      detail={(record) =>
        open.has(idOf(record)) && <RecordDetail topic={topic} record={record} view={view} />
      }
    />
  )
}

function Notices({ found, isSearch }: { found: Found; isSearch: boolean }): VNode {
  const partitions = new Set(found.lost?.map(({ partition }) => partition))
  return (
    <>
      {found.openTransactions !== undefined && (
        <p class="notice muted">An open transaction holds back newer records until it ends.</p>
      )}
      {partitions.size > 0 && (
        <p class="notice warn">
          Offsets are lost between these records, in{' '}
          {partitions.size === 1 ? 'partition' : 'partitions'}{' '}
          {[...partitions].sort((a, b) => a - b).join(', ')}.
        </p>
      )}
      {found.undecoded !== undefined && (
        <p class="notice warn">
          {count(found.undecoded.count)} of the scanned records could not be decoded
          {isSearch ? ', so the search may have missed them' : ''}. One reason:{' '}
          {found.undecoded.reason}.
        </p>
      )}
    </>
  )
}

/** How the records are shown, and their downloads. */
function Output({
  topic,
  records,
  view,
}: {
  topic: string
  records: Found['records']
  view: string
}): VNode {
  return (
    <>
      <label class="inline">
        Show as
        <select
          class="small"
          value={view}
          onChange={(event) => updateQuery({ view: event.currentTarget.value })}
        >
          <option value="">Automatic</option>
          <option value="text">Text</option>
          <option value="hex">Hex</option>
        </select>
      </label>
      <button
        type="button"
        class="small"
        disabled={records.length === 0}
        title="JSON lines for eg-cli produce --jsonl"
        onClick={() => download(`${topic}.jsonl`, asJsonLines(topic, records))}
      >
        Download these
      </button>
      <button
        type="button"
        class="small"
        disabled={records.length === 0}
        title="The body of a request that writes these records"
        onClick={() => download(`${topic}.json`, asRequestBody(records))}
      >
        Download for the HTTP API
      </button>
    </>
  )
}

/** The form keeps its fields and focus after its own search, and is filled anew after a link. */
function useForm(wanted: string): { key: number; submitted?: string } {
  const form = useRef<{ key: number; wanted: string; submitted?: string }>({
    key: 0,
    wanted,
  }).current
  if (wanted !== form.wanted && wanted !== form.submitted) form.key++
  if (wanted !== form.wanted) Object.assign(form, { wanted, submitted: undefined })
  return form
}

function Browser({ topic: { name, partitions } }: { topic: ApiTopic }): VNode {
  const { view = '', ...given } = useRoute().query
  const isWide = partitions > READ_PARTITIONS_MAX && given['partition'] === undefined
  const query: Query = isWide ? { ...given, partition: '0' } : given
  const wanted = queryOf(query)
  const [search, setSearch] = useState<Search | undefined>(undefined)
  useEffect(() => setSearch(searchOf(query)), [wanted])
  const changes = useChanges()
  useEffect(() => {
    if (search?.mode === 'latest') setSearch(searchOf(query))
  }, [changes])
  const form = useForm(wanted)
  const onSearch = (next: Record<string, string | number>): void => {
    form.submitted = queryOf(next)
    if (form.submitted === wanted) setSearch(searchOf(query))
    else location.hash = hashWith({ ...next, view })
  }
  const found = useRecords(pathOf('topics', name), search)
  const { records, cursor, atEnd, isLoading, error } = found
  const isLive = search?.mode === 'live' && isLoading
  const isPaused = search !== undefined && !isLoading && !atEnd && !error
  const isEmpty = records.length === 0 && !isLoading && !error && Boolean(cursor)
  const isPartial = search?.mode === 'latest' && found.scanned >= RECORDS_MAX && !isPaused
  return (
    <section class="card records" aria-label="Records">
      <Filters
        key={form.key}
        query={query}
        isLive={isLive}
        onSearch={onSearch}
        onStop={() => setSearch(undefined)}
      />
      {isWide && (
        <p class="notice muted">
          A topic with more than {READ_PARTITIONS_MAX} partitions is read one partition at a time.
        </p>
      )}
      <Notices found={found} isSearch={Boolean(query['contains'])} />
      <Failure error={error} />
      <div class="bar">
        <span class="muted">
          {summaryOf(found, searchOf(query).mode)}{' '}
          {isPaused && (
            <Badge tone="warn">
              {search.mode === 'latest' ? 'paused: newer records may be missing' : 'more follow'}
            </Badge>
          )}
        </span>
        <span role="status">
          {isLoading && (isLive && cursor && !error ? <Badge tone="good">Live</Badge> : 'Loading…')}
        </span>
        {isPaused && (
          <button
            type="button"
            class="small"
            onClick={() => setSearch({ ...search, after: found })}
          >
            Continue reading
          </button>
        )}
        <Output topic={name} records={records} view={view} />
      </div>
      {records.length > 0 && (
        <RecordTable
          topic={name}
          records={records}
          view={view}
          first={`${query['partition']}/${query['offset']}`}
        />
      )}
      {records.length === 0 && isLive && (
        <Empty title="Waiting for records">New records appear as they are written.</Empty>
      )}
      {isEmpty && isPartial && (
        <Empty title={`No match in the last ${RECORDS_MAX} records of each partition`}>
          <button type="button" onClick={() => updateQuery({ from: 'earliest' })}>
            Search from the earliest
          </button>
        </Empty>
      )}
      {isEmpty && !isPartial && (
        <Empty title={isPaused ? 'No records found so far' : 'No records found'}>
          {isPaused
            ? 'Continue reading to search further.'
            : 'Publish a record, start earlier or change the filter.'}
        </Empty>
      )}
    </section>
  )
}

export function Records({ topic, denied }: TopicProps): VNode {
  if (denied.consume === undefined) return <Browser topic={topic} />
  return (
    <section class="card">
      <Empty title="You may not read these records">{sentence(denied.consume)}</Empty>
    </section>
  )
}
