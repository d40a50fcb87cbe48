// Redirects carried by NOT_LEADER and NOT_REPLICA errors.
//
//   NOT_LEADER    the leader of the open segment        A ──"segment 7 is led by B"──> client ──> B
//   NOT_REPLICA   the replicas of the requested data    A ──"C and D have it"──> client ──> C or D
//
// Segment numbers only increase, like leader epochs, so a client can recognise a stale redirect
// from a lagging broker.

import type { Address } from '../../base/address.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { type NodeId, nodeId } from '../ids.ts'

export interface RedirectBroker {
  readonly nodeId: NodeId
  /** The broker's client address. */
  readonly address: Address
}

export interface Redirect {
  /** The segment that the brokers lead or hold; -1 if unknown. */
  readonly segment: number
  /** Empty if no broker is known, in which case the client retries later. */
  readonly brokers: readonly RedirectBroker[]
}

export const SEGMENT_UNKNOWN = -1
export const NO_REDIRECT: Redirect = { segment: SEGMENT_UNKNOWN, brokers: [] }

/** Whether errors with this code carry a redirect. */
export function redirects(code: ErrorCode | undefined): boolean {
  return code === 'NOT_LEADER' || code === 'NOT_REPLICA'
}

export function redirectError(
  code: 'NOT_LEADER' | 'NOT_REPLICA',
  message: string,
  { segment, brokers }: Redirect,
): EastGuardError {
  const places = brokers.map(({ nodeId: node, address: { host, port } }) => ({ node, host, port }))
  return new EastGuardError(code, message, { detail: { segment, brokers: places } })
}

/** Extracts an error's redirect. It has no brokers if missing or malformed. */
export function redirectIn(error: EastGuardError): Redirect {
  const { segment, brokers } = error.detail
  if (!redirects(error.code) || !Array.isArray(brokers)) return NO_REDIRECT
  return {
    segment: typeof segment === 'number' ? segment : SEGMENT_UNKNOWN,
    brokers: brokers.flatMap(brokerIn),
  }
}

function brokerIn(place: unknown): RedirectBroker[] {
  if (typeof place !== 'object' || place === null) return []
  const { node, host, port } = place as Readonly<Record<string, unknown>>
  if (typeof node !== 'string' || typeof host !== 'string' || typeof port !== 'number') return []
  if (!/^[0-9a-f]{32}$/.test(node)) return []
  return [{ nodeId: nodeId(node), address: { host, port } }]
}
