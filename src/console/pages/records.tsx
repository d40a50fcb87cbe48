// The record browser.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiRecord, JsonBytes } from '../../model/http-api.ts'
import { pathOf } from '../api.ts'
import { count, dateTime, indentJson } from '../format.ts'
import type { Fields } from '../hooks.ts'
import { Badge, Empty, Failure } from '../ui/layout.tsx'
import { PositionFields, positionOf } from '../ui/position.tsx'
import { Table } from '../ui/table.tsx'
import { RECORDS_MAX, type Search, useRecords } from './record-search.ts'

const PREVIEW_CHARACTERS = 200

function Bytes({ of, full }: { of: JsonBytes; full?: boolean }): VNode {
  if (of === null || of === '') return <em class="muted">{of === null ? 'null' : 'empty'}</em>
  const end = full ? undefined : PREVIEW_CHARACTERS
  if (typeof of === 'string') return <code>{full ? indentJson(of) : of.slice(0, end)}</code>
  return (
    <>
      <Badge tone="muted">base64</Badge> <code>{of.base64.slice(0, end)}</code>
    </>
  )
}

function Value({ record: { key, value, headers } }: { record: ApiRecord }): VNode {
  const [isOpen, setOpen] = useState(false)
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <Bytes of={value} />
      </summary>
      {isOpen && (
        <>
          <pre>
            <Bytes of={value} full />
          </pre>
          <p>
            <span class="muted">Key:</span> <Bytes of={key} full />
          </p>
          {headers.map((header, i) => (
            <p key={i}>
              <span class="muted">Header {header.key}:</span> <Bytes of={header.value} full />
            </p>
          ))}
        </>
      )}
    </details>
  )
}

function searchOf(form: HTMLFormElement, isLive: boolean): Search {
  const data = new FormData(form)
  const field: Fields = (name) => (data.get(name) as string | null) ?? ''
  const query = { partition: field('partition'), contains: field('filter') }
  const from = positionOf(field('start'), field('at'))
  if (isLive) return { mode: 'live', query }
  if (from === 'latest') return { mode: 'latest', query: { ...query, last: RECORDS_MAX } }
  return { mode: 'forward', query: { ...query, ...(typeof from === 'string' ? { from } : from) } }
}

export function Records({ name }: { name: string }): VNode {
  const [search, setSearch] = useState<Search | undefined>({
    mode: 'latest',
    query: { last: RECORDS_MAX },
  })
  const { records, scanned, cursor, atEnd, isLoading, error } = useRecords(
    pathOf('topics', name),
    search,
  )
  const isLive = search?.mode === 'live' && isLoading
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    setSearch(searchOf(event.currentTarget as HTMLFormElement, false))
  }
  return (
    <section class="card records">
      <form class="filters" onSubmit={onSubmit}>
        <PositionFields label="Start at" first="latest" />
        <label class="wide">
          Key or value contains
          <input name="filter" type="search" maxLength={200} />
        </label>
        <button type="submit">Search</button>
        <button
          type="button"
          onClick={({ currentTarget: { form } }) =>
            setSearch(form && !isLive ? searchOf(form, true) : undefined)
          }
        >
          {isLive ? 'Stop tail' : 'Live tail'}
        </button>
      </form>
      <Failure error={error} />
      <div class="bar">
        <span class="muted">
          {count(records.length)} shown, {count(scanned)} scanned
          {search?.mode === 'latest' && ` (the last ${RECORDS_MAX} of each partition)`}
        </span>
        <span role="status">
          {isLoading && (isLive && cursor && !error ? <Badge tone="good">Live</Badge> : 'Loading…')}
        </span>
        {search && !isLoading && !atEnd && !error && (
          <button
            type="button"
            onClick={() => setSearch({ ...search, query: { ...search.query, cursor } })}
          >
            Continue reading
          </button>
        )}
      </div>
      {records.length > 0 && (
        <Table
          rows={records}
          keyOf={({ partition, offset }) => `${partition}/${offset}`}
          numeric={['Partition', 'Offset']}
          columns={{
            Time: ({ timestamp }) => dateTime(timestamp),
            Partition: ({ partition }) => partition,
            Offset: ({ offset }) => offset,
            Key: ({ key }) => <Bytes of={key} />,
            Value: (record) => <Value record={record} />,
          }}
        />
      )}
      {records.length === 0 && isLive && (
        <Empty title="Waiting for records">New records appear as they are written.</Empty>
      )}
      {records.length === 0 && !isLoading && !error && (
        <Empty title="No records found">
          Publish a record, start earlier or change the filter.
        </Empty>
      )}
    </section>
  )
}
