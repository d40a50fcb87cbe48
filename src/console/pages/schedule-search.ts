// Finds scheduled records by the start of their ids. A request scans only a part of the topic's
// schedule log, so the search follows pages until it has enough records.

import { useEffect, useState } from 'preact/hooks'
import type { ApiSchedulePage } from '../../model/http-api.ts'
import { errorOf, get, pathOf, queryOf } from '../api.ts'
import { type Polled, pause, useChanges } from '../hooks.ts'

/** A search can read the whole log, so it does not start at each key press. */
const TYPING_MS = 250

/** Searches again after each action. */
export function useMatches(topic: string, idPrefix: string, max: number): Polled<ApiSchedulePage> {
  const [state, setState] = useState<Polled<ApiSchedulePage>>({})
  const changes = useChanges()
  useEffect(() => setState({}), [topic, idPrefix])
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const search = async (): Promise<void> => {
      await pause(TYPING_MS)
      let found: ApiSchedulePage = { records: [], next: 0 }
      while (found.next !== null && found.records.length < max) {
        const query = queryOf({ idPrefix, after: found.next, limit: max - found.records.length })
        const page = await get<ApiSchedulePage>(
          `${pathOf('topics', topic)}/schedules?${query}`,
          signal,
        )
        // A record that is replaced between two pages is in both.
        const byId = new Map(
          [...found.records, ...page.records].map((each) => [each.scheduleId, each]),
        )
        found = { records: [...byId.values()], next: page.next }
        if (byId.size > 0 || page.next === null) setState({ data: found })
      }
    }
    search().catch((thrown: unknown) => signal.aborted || setState({ error: errorOf(thrown) }))
    return () => controller.abort()
  }, [topic, idPrefix, changes])
  return state
}
