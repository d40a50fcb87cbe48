// Tells the clients in this process how far a test has moved the time of their cluster. Unlike a
// global or a module's variable, a diagnostics channel is shared by both builds and by Jest's realms.

import { channel } from 'node:diagnostics_channel'
import type { TimeShifts } from '../../ports/clock.ts'

interface Query {
  readonly clusterId: string
  shiftMs?: number
}

const queries = channel('eastguard.testing.shift-query')
const changes = channel('eastguard.testing.shift-change')

export const timeShifts: TimeShifts = {
  of(clusterId) {
    if (!queries.hasSubscribers) return undefined
    const query: Query = { clusterId }
    queries.publish(query)
    return query.shiftMs
  },
  watch(listener) {
    changes.subscribe(listener)
    return () => changes.unsubscribe(listener)
  },
}

/** Answers the queries about a cluster until the result is called. */
export function offerShift(clusterId: string, shiftMs: () => number): () => void {
  const answer = (message: unknown): void => {
    const query = message as Query
    if (query.clusterId === clusterId) query.shiftMs = shiftMs()
  }
  queries.subscribe(answer)
  return () => queries.unsubscribe(answer)
}

export function announceShift(): void {
  changes.publish(undefined)
}
