// Judges scheduled delivery by the clients' calls, their answers, and the records in the topic.
// All times are the true time of schedules, which no broker's wrong clock affects.
//
// For each id, it searches for an order of the calls that explains every answer and every arrival:
//
//   waiting ──arrives──> fired        a cancellation then answers 'too-late'
//           ──cancel───> cancelled    a cancellation then answers 'cancelled'
//           ──schedule─> replaced

import { groupBy } from '../../base/collections/maps.ts'
import { exempt } from './exemptions.ts'

/** How long an id that has ended must be remembered. */
const REMEMBERED_MS = 10 * 60_000

export type Request =
  | { readonly kind: 'at'; readonly dueMs: number }
  | { readonly kind: 'after'; readonly delayMs: number }
  | { readonly kind: 'every'; readonly seconds: number }
  | { readonly kind: 'cancel' }

export interface Call {
  /** Its place in the history, and the value of its record. */
  readonly index: number
  readonly client: number
  readonly id: string
  readonly request: Request
  readonly startMs: number
  /** Infinite unless it has succeeded. */
  endMs: number
  outcome: 'open' | 'refused' | 'stored' | 'cancelled' | 'too-late' | 'unknown'
}

export interface Arrival {
  readonly call: Call
  readonly partition: number
  /** As the record states it. */
  readonly dueMs: number
}

type State =
  | { readonly kind: 'none' | 'waiting' }
  /** `sinceMs` is the earliest time at which it can have ended. */
  | { readonly kind: 'fired' | 'cancelled'; readonly sinceMs: number }

/** By how much a delay may be too short and too long. */
export type Slack = readonly [shortMs: number, longMs: number]

/** For a record that a reader receives at `nowMs`. */
export function wrongTime(
  { call, dueMs }: Arrival,
  nowMs: number,
  [shortMs, longMs]: Slack,
): string | undefined {
  const { request, startMs, endMs } = call
  if (nowMs < dueMs) return `${describe(call)} arrived ${dueMs - nowMs} ms early`
  const isRight =
    request.kind === 'after'
      ? startMs - shortMs <= dueMs - request.delayMs && dueMs - request.delayMs <= endMs + longMs
      : request.kind === 'every'
        ? dueMs % (1000 * request.seconds) === 0
        : request.kind === 'at' && dueMs === request.dueMs
  return isRight ? undefined : `${describe(call)} was due at ${dueMs}`
}

/** Call it once every record is due and delivered. `arrivals` are in each partition's order. */
export function wrongDelivery(
  calls: readonly Call[],
  arrivals: readonly Arrival[],
): string | undefined {
  const refused = arrivals.find(({ call }) => call.outcome === 'refused')
  if (refused !== undefined) return `${describe(refused.call)} has arrived`
  const arrivalsOf = groupBy(arrivals, ({ call }) => call.id)
  const possible = calls.filter(({ outcome }) => outcome !== 'refused')
  for (const [id, ofId] of groupBy(possible, (call) => call.id)) {
    const recurs = ofId.some(({ request }) => request.kind === 'every')
    const wrong = (recurs ? wrongTicks : wrongFate)(ofId, arrivalsOf.get(id) ?? [])
    if (wrong !== undefined) return wrong
  }
  return wrongOrder(arrivals)
}

/** The history as a backup has it that was taken between the two times. */
export function savedCalls(calls: readonly Call[], fromMs: number, toMs: number): Call[] {
  return calls.map((call) => {
    if (call.endMs < fromMs || call.outcome === 'refused') return call
    return { ...call, endMs: Infinity, outcome: call.startMs > toMs ? 'refused' : 'open' }
  })
}

/** A listing at `atMs`, after the last call, has exactly the records that came due later. */
export function wrongListing(
  listed: readonly Call[],
  atMs: number,
  arrivals: readonly Arrival[],
): string | undefined {
  const once = arrivals.filter(({ call }) => call.request.kind !== 'every')
  const missing = once.find(({ call, dueMs }) => dueMs > atMs && !listed.includes(call))
  if (missing !== undefined) return `${describe(missing.call)} was waiting, but not listed`
  const extra = listed.find((call) => !arrivals.some((arrival) => arrival.call === call))
  return extra && `${describe(extra)} was listed, but has not arrived`
}

/** For a schedule of every second, and a time in which the cluster was healthy. */
export function missedTick(
  id: string,
  [fromMs, toMs]: readonly [number, number],
  arrivals: readonly Arrival[],
): string | undefined {
  for (let tickMs = 1000 * Math.ceil(fromMs / 1000); tickMs <= toMs; tickMs += 1000)
    if (!arrivals.some(({ call, dueMs }) => call.id === id && dueMs === tickMs))
      return `${id} has missed its tick at ${tickMs}`
  return undefined
}

function wrongTicks(calls: readonly Call[], arrivals: readonly Arrival[]): string | undefined {
  const ticks = new Set<number>()
  for (const { call, dueMs } of arrivals) {
    if (ticks.has(dueMs)) return `${call.id} has two records for its tick at ${dueMs}`
    ticks.add(dueMs)
    const ending = calls.find((other) => other.endMs < dueMs && precedes(call, other))
    if (ending !== undefined)
      return `${describe(call)} ticked at ${dueMs} after ${describe(ending)}`
  }
  return undefined
}

function wrongFate(calls: readonly Call[], arrivals: readonly Arrival[]): string | undefined {
  const dueTimes = new Map<Call, number>()
  for (const { call, dueMs } of arrivals) {
    if (dueTimes.has(call)) return `${describe(call)} has arrived twice`
    dueTimes.set(call, dueMs)
  }
  const mayBeLeftOut = (call: Call): boolean =>
    call.outcome === 'open' && !dueTimes.has(call) && exempt('unknown-outcome')
  const explains = (state: State, left: readonly Call[]): boolean =>
    (state.kind !== 'waiting' && left.every(mayBeLeftOut)) ||
    left.some((call) => {
      if (left.some((other) => precedes(other, call))) return false
      const next = stateAfter(state, call, dueTimes.get(call))
      const rest = left.filter((other) => other !== call)
      return next !== undefined && explains(next, rest)
    })
  if (explains({ kind: 'none' }, calls)) return undefined
  const fates = calls.map((call) => `${describe(call)}${dueTimes.has(call) ? ', arrived' : ''}`)
  return `no order of the calls explains what has arrived: ${fates.join('; ')}`
}

/** Undefined if the call cannot come next. `dueMs` is set if its record has arrived. */
function stateAfter(state: State, call: Call, dueMs: number | undefined): State | undefined {
  const { request, outcome, startMs, endMs } = call
  if (state.kind === 'fired' && endMs < state.sinceMs) return undefined
  if (request.kind !== 'cancel')
    return dueMs === undefined
      ? { kind: 'waiting' }
      : { kind: 'fired', sinceMs: Math.max(startMs, dueMs) }
  const next: State = state.kind === 'waiting' ? { kind: 'cancelled', sinceMs: startMs } : state
  const answer = next.kind === 'none' ? 'unknown' : next.kind === 'fired' ? 'too-late' : 'cancelled'
  const mayBeForgotten = 'sinceMs' in state && endMs >= state.sinceMs + REMEMBERED_MS
  const isTrue = outcome === answer || (outcome === 'unknown' && mayBeForgotten)
  return isTrue || outcome === 'open' ? next : undefined
}

function wrongOrder(arrivals: readonly Arrival[]): string | undefined {
  const timely = arrivals.filter(
    ({ call, dueMs }) => call.request.kind !== 'every' && call.endMs < dueMs,
  )
  for (const [partition, inOrder] of groupBy(timely, (arrival) => arrival.partition)) {
    for (const [at, { call, dueMs }] of inOrder.entries()) {
      const early = inOrder
        .slice(0, at)
        .find(
          (other) => other.dueMs > dueMs || (other.dueMs === dueMs && precedes(call, other.call)),
        )
      if (early !== undefined)
        return `${describe(early.call)} is before ${describe(call)} in partition ${partition}`
    }
  }
  return undefined
}

/** A call that has not succeeded may take effect at any later time. */
function precedes(a: Call, b: Call): boolean {
  return a.endMs < b.startMs || (a.endMs < Infinity && a.client === b.client && a.index < b.index)
}

function describe({ index, client, id, request, startMs, endMs, outcome }: Call): string {
  const what = Object.values(request).join(' ')
  return `call ${index} of client ${client} (${id} ${what}, ${startMs} to ${endMs}, ${outcome})`
}
