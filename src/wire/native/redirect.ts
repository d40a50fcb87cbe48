// Redirects: the brokers to try next, appended to items with status NOT_LEADER or NOT_REPLICA.
//
//   redirect   i64 segment (-1: not known) │ list { 16B node id │ text host │ u16 port }

import { toHex } from '../../base/bytes.ts'
import { type ByteReader, ByteWriter, readList, writeList } from '../../base/cursor.ts'
import type { EastGuardError, ErrorCode } from '../../base/errors.ts'
import { nodeId } from '../../model/ids.ts'
import { NO_REDIRECT, type Redirect, redirectIn, redirects } from '../../model/topic/redirect.ts'

/** A response item that may redirect the client. */
export interface Redirecting {
  readonly error: ErrorCode | undefined
  /** Present only for NOT_LEADER and NOT_REPLICA. */
  readonly redirect?: Redirect
}

/** Converts an error to an item's status and optional redirect. */
export function statusOf(error: EastGuardError): Redirecting & { readonly error: ErrorCode } {
  const { code } = error
  return redirects(code) ? { error: code, redirect: redirectIn(error) } : { error: code }
}

const BROKER_BYTES_MIN = 20

/** Writes nothing unless the item's error is a redirect. */
export function writeRedirect(w: ByteWriter, { error, redirect }: Redirecting): void {
  if (!redirects(error)) return
  const { segment, brokers } = redirect ?? NO_REDIRECT
  w.i64(segment)
  writeList(w, brokers, (_, broker) => {
    w.hex(broker.nodeId).text(broker.address.host).u16(broker.address.port)
  })
}

export function redirectBytes(item: Redirecting): Uint8Array {
  const w = new ByteWriter()
  writeRedirect(w, item)
  return w.finish()
}

/** Returns fields to spread into the item; empty unless the error is a redirect. */
export function readRedirect(
  r: ByteReader,
  error: ErrorCode | undefined,
): { readonly redirect?: Redirect } {
  if (!redirects(error)) return {}
  const segment = r.i64()
  const brokers = readList(r, BROKER_BYTES_MIN, () => ({
    nodeId: nodeId(toHex(r.raw(16))),
    address: { host: r.text(), port: r.u16() },
  }))
  return { redirect: { segment, brokers } }
}
