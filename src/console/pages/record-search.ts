// Loads the records that the record browser shows.

import { useEffect, useState } from 'preact/hooks'
import type {
  ApiError,
  ApiRecord,
  ApiRecordPage,
  ApiSearchGaps,
  ApiSearchLine,
} from '../../model/http-api.ts'
import { errorOf, get, lines, queryOf, refusal } from '../api.ts'
import { pause } from '../hooks.ts'
import type { Query } from '../route.ts'

export const RECORDS_MAX = 100
/** The broker's limit for a read with a cursor. */
const READ_PARTITIONS_MAX = 512
/** Browsing pauses after this many pages without enough records. */
const PAGES_MAX = 30
const RECONNECT_MS = 2000

export interface Search {
  /**
   * - `latest`: the newest of the last records of each partition.
   * - `search`: every match, in the order of time.
   * - `forward`: unfiltered pages, which need not wait for a scan of the whole topic.
   */
  readonly mode: 'latest' | 'search' | 'forward' | 'live'
  readonly query: Readonly<Record<string, string | number>>
  /** The search continues from here. */
  readonly after?: Found
}

export interface Found extends ApiSearchGaps {
  readonly records: readonly ApiRecord[]
  /** Includes the matches that are not shown. */
  readonly matched: number
  readonly scanned: number
  readonly progress?: number
  /** Where to continue; undefined before the first answer, and at the end of a search. */
  readonly cursor?: string | undefined
  readonly atEnd: boolean
  readonly isLoading: boolean
  readonly error?: ApiError
}

const NOTHING: Found = { records: [], matched: 0, scanned: 0, atEnd: false, isLoading: true }

export function searchOf(given: Query, partitions: number): Search {
  const { from = '', offset = '', timestamp = '', end = '', partition = '', live } = given
  const { key = '', contains = '', ignoreCase = '' } = given
  const query = {
    partition,
    key,
    contains,
    ignoreCase,
    searchHeaders: 'true',
    decode: 'true',
    skipLost: 'true',
  }
  if (live) return { mode: 'live', query }
  if (from + offset + timestamp === '') {
    return key + end === ''
      ? { mode: 'latest', query: { ...query, order: 'newest', last: RECORDS_MAX } }
      : { mode: 'search', query: { ...query, order: 'newest', end } }
  }
  if (key + end + contains === '' && (partition !== '' || partitions <= READ_PARTITIONS_MAX))
    return { mode: 'forward', query: { ...query, from, offset, timestamp } }
  return { mode: 'search', query: { ...query, offset, start: timestamp, end } }
}

/** The lines of a search, up to and including its last. */
export async function* searchLines(
  path: string,
  query: Search['query'],
  signal: AbortSignal,
): AsyncIterable<ApiSearchLine> {
  for await (const line of lines<ApiSearchLine>(`${path}/search?${queryOf(query)}`, signal)) {
    yield line
    if (line.atEnd) return
  }
  throw refusal('the search broke off before its end', 'search again')
}

function joined<T>(a: readonly T[] = [], b: readonly T[] = []): readonly T[] | undefined {
  return a.length + b.length === 0 ? undefined : [...a, ...b]
}

async function runSearch(
  path: string,
  { mode, query, after = NOTHING }: Search,
  signal: AbortSignal,
  show: (found: Found) => void,
): Promise<void> {
  let { records } = after
  const page = { ...query, limit: RECORDS_MAX, after: after.cursor ?? '' }
  for await (const line of searchLines(path, page, signal)) {
    records = [...records, ...line.records]
    const cursor = mode === 'search' ? line.next : undefined
    const matched = after.records.length + line.matched
    show({
      ...line,
      // A later page does not return the matches that an earlier one has missed.
      unsearched: joined(after.unsearched, line.unsearched),
      lost: joined(after.lost, line.lost),
      undecoded: after.undecoded ?? line.undecoded,
      records,
      matched,
      cursor,
      atEnd: line.atEnd && !cursor,
      isLoading: !line.atEnd,
    })
  }
}

function withPage({ mode }: Search, found: Found, page: ApiRecordPage): Found {
  const records =
    mode === 'forward'
      ? [...found.records, ...page.records]
      : [...page.records.toReversed(), ...found.records].slice(0, RECORDS_MAX)
  const matched = found.matched + page.records.length
  const scanned = found.scanned + page.scanned
  const undecoded = page.undecoded
    ? { ...page.undecoded, count: page.undecoded.count + (found.undecoded?.count ?? 0) }
    : found.undecoded
  const lost = [...(found.lost ?? []), ...(page.lost ?? [])]
  return { ...page, records, matched, scanned, undecoded, lost, isLoading: true }
}

async function run(
  path: string,
  search: Search,
  signal: AbortSignal,
  setFound: (found: Found) => void,
): Promise<void> {
  const { mode, after = NOTHING } = search
  let found: Found = { ...after, isLoading: true }
  const show = (next: Found): void => {
    found = next
    setFound(next)
  }
  const query = (limit: number): string =>
    queryOf({ ...search.query, limit, cursor: found.cursor ?? '' })
  const readPages = async (): Promise<void> => {
    for (let pages = 0; pages < PAGES_MAX && !found.atEnd; pages++) {
      const limit = after.records.length + RECORDS_MAX - found.records.length
      if (limit === 0) break
      const page = await get<ApiRecordPage>(
        `${path}/records?${query(limit)}&onOpenTransaction=stop`,
        signal,
      )
      show(withPage(search, found, page))
    }
    show({ ...found, isLoading: false })
  }
  for (show(found); !signal.aborted; await pause(RECONNECT_MS)) {
    try {
      if (mode === 'forward') return await readPages()
      if (mode !== 'live') return await runSearch(path, search, signal, show)
      for await (const page of lines<ApiRecordPage>(`${path}/tail?${query(5000)}`, signal))
        show(withPage(search, found, page))
    } catch (thrown) {
      const error = errorOf(thrown)
      if (!signal.aborted) setFound({ ...found, error, isLoading: error.retriable })
      if (!error.retriable) return
    }
  }
}

/** An undefined search stops loading and keeps the records. */
export function useRecords(path: string, search: Search | undefined): Found {
  const [found, setFound] = useState(NOTHING)
  useEffect(() => {
    const controller = new AbortController()
    if (search !== undefined) void run(path, search, controller.signal, setFound)
    return () => controller.abort()
  }, [path, search])
  return search === undefined ? { ...found, isLoading: false } : found
}
