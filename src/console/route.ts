// The URL's fragment, such as `#/topics/orders/records?contains=paid`. It holds what a page shows,
// so that a link or a reload shows the same. The browser never sends it to the broker.

import { useState } from 'preact/hooks'
import { fromPathSegment } from '../model/path-segment.ts'
import { queryOf } from './api.ts'
import { useWindowEvent } from './hooks.ts'

export type Query = Readonly<Record<string, string>>

export interface Route {
  readonly path: readonly string[]
  readonly query: Query
}

function currentRoute(): Route {
  const [path = '', ...rest] = location.hash.split('?')
  const query = Object.fromEntries(new URLSearchParams(rest.join('?')))
  try {
    return { path: path.split('/').slice(1).map(fromPathSegment), query }
  } catch {
    return { path: ['not-found'], query }
  }
}

export function useRoute(): Route {
  const [, setHash] = useState(location.hash)
  useWindowEvent('hashchange', () => setHash(location.hash))
  return currentRoute()
}

/** The current page with another query. */
export function hashWith(query: Readonly<Record<string, string | number>>): string {
  return [location.hash.split('?')[0], queryOf(query)].filter(Boolean).join('?')
}

/** Changes parameters without adding to the browser's history. */
export function updateQuery(changes: Readonly<Record<string, string | number>>): void {
  location.replace(hashWith({ ...currentRoute().query, ...changes }))
}
