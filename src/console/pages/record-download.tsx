// The buttons that save the record browser's matches.

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { ApiError, ApiRecord, ApiSearchGaps, ApiTopic } from '../../model/http-api.ts'
import { errorOf, pathOf, refusal } from '../api.ts'
import { count } from '../format.ts'
import { download } from '../ui/export.tsx'
import { Failure } from '../ui/layout.tsx'
import { asJsonLines, asRequestBody } from './record-export.ts'
import { type Found, type Search, searchLines } from './record-search.ts'

/** The tab holds the records several times while it builds the file. */
const LENGTH_MAX = 200_000_000

interface Matches extends ApiSearchGaps {
  readonly records: readonly ApiRecord[]
}

interface DownloadProps {
  readonly topic: ApiTopic
  readonly search: Search
  readonly found: Found
}

async function allMatches(
  { topic, search }: DownloadProps,
  signal: AbortSignal,
  onProgress: (records: number) => void,
): Promise<Matches> {
  const records: ApiRecord[] = []
  let gaps: ApiSearchGaps = {}
  let length = 0
  const query = { ...search.query, order: 'oldest' }
  for await (const line of searchLines(pathOf('topics', topic.name), query, signal)) {
    records.push(...line.records)
    length += JSON.stringify(line.records).length
    if (length > LENGTH_MAX)
      throw refusal(
        'the matches exceed 200 MB',
        'narrow the search, or save them with eg-cli consume',
      )
    gaps = line
    onProgress(records.length)
  }
  return { ...gaps, records }
}

export function Downloads(props: DownloadProps): VNode {
  const { topic, search, found } = props
  const [running, setRunning] = useState<AbortController | undefined>(undefined)
  const [received, setReceived] = useState(0)
  const [error, setError] = useState<ApiError | undefined>(undefined)
  useEffect(() => () => running?.abort(), [running])
  useEffect(() => setError(undefined), [found])
  const isSearch = search.mode === 'search' || search.mode === 'latest'
  const hasMore = isSearch && found.matched > found.records.length
  const save = async (extension: string, format: typeof asJsonLines): Promise<void> => {
    const controller = new AbortController()
    setRunning(controller)
    setReceived(0)
    setError(undefined)
    try {
      const matches = hasMore ? await allMatches(props, controller.signal, setReceived) : found
      const name = `${topic.name}${matches.unsearched ? '.incomplete' : ''}.${extension}`
      download(name, format(matches.records, topic))
    } catch (thrown) {
      if (!controller.signal.aborted) setError(errorOf(thrown))
    } finally {
      setRunning(undefined)
    }
  }
  if (running !== undefined) {
    return (
      <button type="button" class="small" onClick={() => running.abort()}>
        Cancel download ({count(received)} of {count(found.matched)})
      </button>
    )
  }
  const isDisabled = found.records.length === 0 || (isSearch && found.isLoading)
  return (
    <>
      <button
        type="button"
        class="small"
        disabled={isDisabled}
        title="JSON lines for eg-cli produce --jsonl"
        onClick={() => void save('jsonl', asJsonLines)}
      >
        {hasMore ? `Download all ${count(found.matched)}` : 'Download these'}
      </button>
      <button
        type="button"
        class="small"
        disabled={isDisabled}
        title="The body of a request that writes these records"
        onClick={() => void save('json', asRequestBody)}
      >
        Download for the HTTP API
      </button>
      <Failure error={error} />
    </>
  )
}
