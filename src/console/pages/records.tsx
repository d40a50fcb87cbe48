// The record browser. The URL holds its search.

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ApiRecord, ApiTopic } from '../../model/http-api.ts'
import { pathOf, queryOf } from '../api.ts'
import { count, dateTime, sentence } from '../format.ts'
import { type Fields, useChanges } from '../hooks.ts'
import { hashWith, type Query, updateQuery, useRoute } from '../route.ts'
import { Badge, Empty, Failure } from '../ui/layout.tsx'
import { PositionFields, positionOf, TimeField } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'
import { Preview, RecordDetail } from './record.tsx'
import { Downloads } from './record-download.tsx'
import { Gaps } from './record-gaps.tsx'
import { type Found, RECORDS_MAX, type Search, searchOf, useRecords } from './record-search.ts'
import type { TopicProps } from './topic-actions.tsx'

const idOf = ({ partition, offset }: ApiRecord): string => `${partition}/${offset}`

function queryIn(form: HTMLFormElement): Record<string, string | number> {
  const data = new FormData(form)
  const field: Fields = (name) => (data.get(name) as string | null) ?? ''
  const start = positionOf(field)
  const from = start === 'latest' ? {} : typeof start === 'string' ? { from: start } : start
  return {
    ...from,
    end: field('end') && new Date(field('end')).getTime(),
    partition: field('partition'),
    key: field('exactKey'),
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
  const {
    from,
    offset,
    timestamp,
    end = '',
    partition,
    key = '',
    contains = '',
    ignoreCase,
  } = query
  const first = offset ? 'offset' : timestamp ? 'timestamp' : (from ?? 'latest')
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    onSearch(queryIn(event.currentTarget as HTMLFormElement))
  }
  return (
    <form class="filters" onSubmit={onSubmit}>
      <PositionFields label="Start at" first={first} at={offset ?? timestamp} partition={partition}>
        <TimeField label="End before (optional)" name="end" ms={end} />
      </PositionFields>
      <label class="wide">
        Exact key
        <input name="exactKey" type="search" defaultValue={key} />
      </label>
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
          form && !isLive ? onSearch({ ...queryIn(form), end: '', live: 'true' }) : onStop()
        }
      >
        {isLive ? 'Stop tail' : 'Live tail'}
      </button>
    </form>
  )
}

function summaryOf({ records, matched, scanned }: Found, { mode, query }: Search): string {
  const first = mode === 'live' || query['order'] === 'newest' ? 'newest' : 'oldest'
  const shown =
    matched > records.length
      ? `The ${first} ${count(records.length)} of ${count(matched)}`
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

function ViewChoice({ view }: { view: string }): VNode {
  return (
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
  )
}

function NoRecords({ found, mode }: { found: Found; mode: Search['mode'] }): VNode {
  if (mode === 'latest' && found.scanned >= RECORDS_MAX) {
    return (
      <Empty title={`No match in the last ${RECORDS_MAX} records of each partition`}>
        <button type="button" onClick={() => updateQuery({ from: 'earliest' })}>
          Search from the earliest
        </button>
      </Empty>
    )
  }
  if (!found.atEnd)
    return <Empty title="No records found so far">Continue reading to search further.</Empty>
  if (found.unsearched !== undefined)
    return (
      <Empty title="No match in the other partitions">Search again when all can be read.</Empty>
    )
  return (
    <Empty title="No records found">Publish a record, start earlier or change the filter.</Empty>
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

function Browser({ topic }: { topic: ApiTopic }): VNode {
  const { name, partitions } = topic
  const { view = '', ...query }: Query = useRoute().query
  const wanted = queryOf(query)
  const asked = searchOf(query, partitions)
  const [search, setSearch] = useState<Search | undefined>(undefined)
  useEffect(() => setSearch(asked), [wanted])
  const changes = useChanges()
  useEffect(() => {
    if (search?.mode === 'latest') setSearch(asked)
  }, [changes])
  const form = useForm(wanted)
  const onSearch = (next: Record<string, string | number>): void => {
    form.submitted = queryOf(next)
    if (form.submitted === wanted) setSearch(asked)
    else location.hash = hashWith({ ...next, view })
  }
  const found = useRecords(pathOf('topics', name), search)
  const { records, cursor, atEnd, isLoading, progress, error } = found
  const isLive = search?.mode === 'live' && isLoading
  const isScanning = isLoading && progress !== undefined && !error
  const isPaused = search !== undefined && !isLoading && !atEnd && !error
  const isEmpty = records.length === 0 && !isLoading && !error && (atEnd || isPaused)
  return (
    <section class="card records" aria-label="Records">
      <Filters
        key={form.key}
        query={query}
        isLive={isLive}
        onSearch={onSearch}
        onStop={() => setSearch(undefined)}
      />
      <Gaps gaps={found} isSearch={Boolean(query['contains'])} />
      <Failure error={error} />
      <div class="bar">
        <span class="muted">
          {isScanning
            ? `${count(found.matched)} found so far, ${Math.round(100 * progress)} % searched`
            : summaryOf(found, asked)}{' '}
          {isPaused && <Badge tone="warn">more follow</Badge>}
          {search === undefined && progress !== undefined && !atEnd && (
            <Badge tone="warn">stopped</Badge>
          )}
        </span>
        <span role="status">
          {isLoading && (isLive && cursor && !error ? <Badge tone="good">Live</Badge> : 'Loading…')}
        </span>
        {isScanning && (
          <button type="button" class="small" onClick={() => setSearch(undefined)}>
            Stop search
          </button>
        )}
        {isPaused && (
          <button
            type="button"
            class="small"
            onClick={() => setSearch({ ...search, after: found })}
          >
            Continue reading
          </button>
        )}
        <ViewChoice view={view} />
        <Downloads key={wanted} topic={topic} search={asked} found={found} />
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
      {isEmpty && <NoRecords found={found} mode={asked.mode} />}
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
