// Tables. Every table is paged, in the browser or by the broker. On a narrow screen, the rows of a
// wide table wrap into labelled cells, so that no column is out of sight.

import { type ComponentChildren, Fragment, type VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ApiList } from '../../model/http-api.ts'
import { queryOf } from '../api.ts'
import { count } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { updateQuery, useRoute } from '../route.ts'
import { Empty, type Parent, PollStatus } from './layout.tsx'

export const PAGE_ROWS = 25
const NARROW_COLUMNS_MAX = 4

interface Columns<Row> {
  /** By title. A column titled Actions shows no title. */
  readonly columns: Readonly<Record<string, (row: Row) => ComponentChildren>>
  /** The titles of right-aligned columns. */
  readonly numeric?: readonly string[]
  /** The titles of the columns that get a line of their own on a narrow screen. */
  readonly wide?: readonly string[]
  readonly keyOf?: (row: Row) => string
  /** An extra row below, across all columns. */
  readonly detail?: (row: Row) => VNode | false
}

interface Order {
  readonly title: string
  readonly isDescending: boolean
}

interface Sorting {
  readonly titles: readonly string[]
  readonly order: Order | undefined
  onSort(order: Order): void
}

export function Pager({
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
    <div class="bar pager">
      <span class="muted">
        {count(skip + 1)}–{count(end)} of {count(total)}
      </span>
      <button
        type="button"
        disabled={skip === 0}
        onClick={() => onSkip(Math.max(0, skip - PAGE_ROWS))}
      >
        Previous
      </button>
      <button type="button" disabled={end >= total} onClick={() => onSkip(end)}>
        Next
      </button>
    </div>
  )
}

/** A number sorts downwards first. */
function Heading({
  title,
  isNumeric,
  sorting,
}: {
  title: string
  isNumeric: boolean
  sorting: Sorting | undefined
}): VNode {
  const align = isNumeric ? 'numeric' : ''
  if (!sorting?.titles.includes(title)) {
    return (
      <th scope="col" class={align} aria-label={title}>
        {title !== 'Actions' && title}
      </th>
    )
  }
  const order = sorting.order?.title === title ? sorting.order : undefined
  const isDescending = order ? !order.isDescending : isNumeric
  return (
    <th
      scope="col"
      class={align}
      aria-sort={order ? (order.isDescending ? 'descending' : 'ascending') : 'none'}
    >
      <button type="button" onClick={() => sorting.onSort({ title, isDescending })}>
        {title}
      </button>
    </th>
  )
}

function Rows<Row>({
  rows,
  columns,
  numeric = [],
  wide,
  keyOf,
  detail,
  sorting,
}: Columns<Row> & { rows: readonly Row[]; sorting?: Sorting }): VNode {
  const cells = Object.entries(columns)
  const classOf = (title: string): string =>
    [
      numeric.includes(title) && 'numeric',
      wide?.includes(title) && 'wide',
      title === 'Actions' && 'actions',
    ]
      .filter(Boolean)
      .join(' ')
  return (
    <div class="scroll">
      <table class={wide || cells.length > NARROW_COLUMNS_MAX ? 'wraps' : ''}>
        <thead>
          <tr>
            {cells.map(([title]) => (
              <Heading
                key={title}
                title={title}
                isNumeric={numeric.includes(title)}
                sorting={sorting}
              />
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => {
            const below = detail?.(row)
            return (
              <Fragment key={keyOf?.(row) ?? i}>
                <tr>
                  {cells.map(([title, cell]) => (
                    <td key={title} class={classOf(title)} data-title={title}>
                      {cell(row)}
                    </td>
                  ))}
                </tr>
                {below && (
                  <tr class="detail">
                    <td class="wide" colSpan={cells.length}>
                      {below}
                    </td>
                  </tr>
                )}
              </Fragment>
            )
          })}
        </tbody>
      </table>
    </div>
  )
}

/** `sortBy` gives the values of the columns that can be sorted. */
export function Table<Row>({
  rows,
  sortBy = {},
  ...columns
}: Columns<Row> & {
  rows: readonly Row[]
  sortBy?: Readonly<Record<string, (row: Row) => number>>
}): VNode {
  const [wanted, setSkip] = useState(0)
  const [order, setOrder] = useState<Order | undefined>(undefined)
  const skip = wanted < rows.length ? wanted : 0
  const sortValue = order && sortBy[order.title]
  const sign = order?.isDescending ? -1 : 1
  const sorted = sortValue ? rows.toSorted((a, b) => sign * (sortValue(a) - sortValue(b))) : rows
  const onSort = (next: Order): void => {
    setOrder(next)
    setSkip(0)
  }
  return (
    <>
      <Rows
        rows={sorted.slice(skip, skip + PAGE_ROWS)}
        sorting={{ titles: Object.keys(sortBy), order, onSort }}
        {...columns}
      />
      <Pager skip={skip} total={rows.length} onSkip={setSkip} />
    </>
  )
}

interface ListProps<Row> extends Columns<Row>, Parent {
  /** The plural noun for the rows, such as `topics`. */
  readonly of: string
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly intervalMs?: number
  /** The broker's sort key for each column that has one. The first is the default. */
  readonly sortKeys?: Readonly<Record<string, string>>
  readonly searchLabel?: string
  /** Replaces the search field. */
  readonly tools?: ComponentChildren
  readonly note?: (rows: readonly Row[]) => ComponentChildren
}

export function SearchField({ label, search }: { label: string; search: string }): VNode {
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => {
    if (input.current && document.activeElement !== input.current) input.current.value = search
  }, [search])
  return (
    <label class="inline">
      {label}
      <input
        ref={input}
        type="search"
        onInput={(event) => updateQuery({ search: event.currentTarget.value.trim(), skip: '' })}
      />
    </label>
  )
}

/** A list that the broker searches, sorts and pages, as the URL says. The children explain an empty one. */
export function List<Row>({
  of,
  path,
  query,
  intervalMs = 5000,
  sortKeys = {},
  searchLabel = `Search ${of}`,
  tools,
  note,
  children,
  ...columns
}: ListProps<Row>): VNode {
  const { search = '', sort = '', order = '', skip: skipText = '' } = useRoute().query
  const skip = Number(skipText) || 0
  const list = usePoll<ApiList<Row>>(
    `${path}?${queryOf({ ...query, search, sort, order, skip, limit: PAGE_ROWS })}`,
    intervalMs,
  )
  const { total = 0, items } = list.data ?? {}
  useEffect(() => {
    if (items?.length === 0 && skip > 0) updateQuery({ skip: '' })
  }, [items])
  const titles = Object.keys(sortKeys)
  const title = titles.find((each) => sortKeys[each] === sort) ?? titles[0] ?? ''
  const onSort = (next: Order): void =>
    updateQuery({
      sort: sortKeys[next.title] ?? '',
      order: next.isDescending ? 'desc' : '',
      skip: '',
    })
  return (
    <section class="card" aria-label={`List of ${of}`}>
      <div class="bar">{tools ?? <SearchField label={searchLabel} search={search} />}</div>
      <PollStatus of={list} />
      {items && total > 0 && (
        <Rows
          rows={items}
          sorting={{ titles, order: { title, isDescending: order === 'desc' }, onSort }}
          {...columns}
        />
      )}
      {items && total === 0 && (
        <Empty title={search ? `No matching ${of}` : `No ${of}`}>
          {search ? 'Try a shorter search.' : children}
        </Empty>
      )}
      {items && (
        <Pager skip={skip} total={total} onSkip={(to) => updateQuery({ skip: to || '' })} />
      )}
      {items && note?.(items)}
    </section>
  )
}
