// Polling, plot history and form submission.

import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { ApiError } from '../model/http-api.ts'
import { CHANGED, errorOf, get } from './api.ts'
import { dateTime } from './format.ts'

const HISTORY_POINTS = 300
/** A rate needs two measurements that are at least a second apart. */
const SECOND_POLL_MS = 1200
/** A broker answers within 3 s even if its peers are silent, and a request may wait far longer. */
const LATE_MS = 4000

export interface Polled<T> {
  /** The last result, which is kept while requests are late or fail for a temporary reason. */
  readonly data?: T
  readonly error?: ApiError
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

export function useWindowEvent(name: string, listener: (event: Event) => void): void {
  useLayoutEffect(() => {
    addEventListener(name, listener)
    return () => removeEventListener(name, listener)
  }, [name])
}

/** The number of actions so far. */
export function useChanges(): number {
  const [changes, setChanges] = useState(0)
  useWindowEvent(CHANGED, () => setChanges((last) => last + 1))
  return changes
}

function noAnswerSince(sentAtMs: number): ApiError {
  return {
    code: 'TIMEOUT',
    message: `the broker has not answered since ${dateTime(sentAtMs)}`,
    hint: 'if this lasts, open the console on another broker',
    retriable: true,
  }
}

/** Repeats a request while the tab is visible, and after each action. */
export function usePoll<T>(path: string, intervalMs: number = 2000): Polled<T> {
  const [state, setState] = useState<Polled<T>>({})
  const changes = useChanges()
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const fail = (error: ApiError): void => {
      if (!signal.aborted) setState((last) => ({ ...(error.retriable && last), error }))
    }
    const request = async (): Promise<void> => {
      const late = setTimeout(fail, LATE_MS, noAnswerSince(Date.now()))
      try {
        setState({ data: await get<T>(path, signal) })
      } catch (thrown) {
        fail(errorOf(thrown))
      } finally {
        clearTimeout(late)
      }
    }
    const poll = async (): Promise<void> => {
      const firstMs = path.startsWith('topics') ? SECOND_POLL_MS : intervalMs
      for (let waitMs = firstMs, isFirst = true; !signal.aborted; waitMs = intervalMs) {
        if (isFirst || !document.hidden) await request()
        isFirst = false
        await pause(waitMs)
      }
    }
    void poll()
    return () => controller.abort()
  }, [path, intervalMs, changes])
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
