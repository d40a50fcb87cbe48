// Polling, plot history and form submission.

import { useEffect, useState } from 'preact/hooks'
import type { ApiError } from '../model/http-api.ts'
import { errorOf, get } from './api.ts'

const HISTORY_POINTS = 300

export interface Polled<T> {
  /** The last result, which is kept while requests fail. */
  readonly data?: T
  readonly error?: ApiError
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Repeats a request while the tab is visible. */
export function usePoll<T>(path: string, intervalMs: number = 2000): Polled<T> {
  const [state, setState] = useState<Polled<T>>({})
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const poll = async (): Promise<void> => {
      for (; !signal.aborted; await pause(intervalMs)) {
        try {
          if (!document.hidden) setState({ data: await get<T>(path, signal) })
        } catch (thrown) {
          if (!signal.aborted) setState((last) => ({ ...last, error: errorOf(thrown) }))
        }
      }
    }
    void poll()
    return () => controller.abort()
  }, [path, intervalMs])
  return state
}

export interface Point<T> {
  readonly atMs: number
  readonly value: T
}

/** Records a point each time that `data` is replaced. */
export function useHistory<Data, T>(
  data: Data | undefined,
  pick: (data: Data) => T,
): readonly Point<T>[] {
  const [points, setPoints] = useState<readonly Point<T>[]>([])
  useEffect(() => {
    if (data === undefined) return
    setPoints((last) => [...last, { atMs: Date.now(), value: pick(data) }].slice(-HISTORY_POINTS))
  }, [data])
  return points
}

/** Returns a form field's value by name. */
export type Fields = (name: string) => string

export function useSubmit(action: (field: Fields) => Promise<void>): {
  busy: boolean
  error: ApiError | undefined
  onSubmit: (event: Event) => void
} {
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<ApiError | undefined>(undefined)
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    if (busy) return
    const form = new FormData(event.currentTarget as HTMLFormElement)
    setBusy(true)
    setError(undefined)
    void action((name) => (form.get(name) as string | null) ?? '')
      .catch((thrown: unknown) => setError(errorOf(thrown)))
      .finally(() => setBusy(false))
  }
  return { busy, error, onSubmit }
}
