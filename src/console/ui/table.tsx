// Tables. Every table is paged, in the browser or by the broker.

import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiList } from '../../model/http-api.ts'
import { queryOf } from '../api.ts'
import { count } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { Empty, type Parent, PollStatus } from './layout.tsx'

const PAGE_ROWS = 25

interface Columns<Row> {
  readonly columns: Readonly<Record<string, (row: Row) => ComponentChildren>>
  /** The titles of right-aligned columns. */
  readonly numeric?: readonly string[]
  readonly keyOf?: (row: Row) => string
}

function Pager({
  skip,
  total,
  onSkip,
}: {
  skip: number
  total: number
  onSkip: (skip: number) => void
}): VNode | null {
  if (total <= PAGE_ROWS && skip === 0) return null
  const end = Math.min(total, skip + PAGE_ROWS)
  return (
    <div class="bar">
      <span class="muted">
        {count(skip + 1)}–{count(end)} of {count(total)}
      </span>
      <button type="button" disabled={skip === 0} onClick={() => onSkip(skip - PAGE_ROWS)}>
        Previous
      </button>
      <button type="button" disabled={end >= total} onClick={() => onSkip(end)}>
        Next
      </button>
    </div>
  )
}

export function Table<Row>({
  rows,
  columns,
  numeric,
  keyOf,
}: Columns<Row> & { rows: readonly Row[] }): VNode {
  const [wanted, setSkip] = useState(0)
  const skip = wanted < rows.length ? wanted : 0
  const cells = Object.entries(columns)
  const align = (title: string): string => (numeric?.includes(title) ? 'numeric' : '')
  return (
    <>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              {cells.map(([title]) => (
                <th key={title} scope="col" class={align(title)}>
                  {title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(skip, skip + PAGE_ROWS).map((row, i) => (
              <tr key={keyOf?.(row) ?? i}>
                {cells.map(([title, cell]) => (
                  <td key={title} class={align(title)}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <Pager skip={skip} total={rows.length} onSkip={setSkip} />
    </>
  )
}

/** A list that the broker searches and pages. The children explain an empty list. */
export function SearchTable<Row>({
  of,
  children,
  ...columns
}: Columns<Row> & Parent & { of: 'topics' | 'groups' }): VNode {
  const [{ search, skip }, setQuery] = useState({ search: '', skip: 0 })
  const list = usePoll<ApiList<Row>>(`${of}?${queryOf({ search, skip, limit: PAGE_ROWS })}`, 5000)
  const { total = 0, items } = list.data ?? {}
  return (
    <section class="card">
      <div class="bar">
        <label class="inline">
          Search {of}
          <input
            type="search"
            onInput={(event) => setQuery({ search: event.currentTarget.value.trim(), skip: 0 })}
          />
        </label>
      </div>
      <PollStatus of={list} />
      {items && total > 0 && <Table rows={items} {...columns} />}
      {items && total === 0 && (
        <Empty title={search ? `No matching ${of}` : `No ${of} yet`}>
          {search ? 'Try a shorter search.' : children}
        </Empty>
      )}
      <Pager skip={skip} total={total} onSkip={(to) => setQuery({ search, skip: to })} />
    </section>
  )
}
