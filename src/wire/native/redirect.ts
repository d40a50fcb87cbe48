// Redirects: the brokers to try next, appended to items with status NOT_LEADER or NOT_REPLICA.

import { type ByteReader, ByteWriter } from '../../base/cursor.ts'
import type { EastGuardError, ErrorCode } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import { NO_REDIRECT, type Redirect, redirectIn, redirects } from '../../model/topic/redirect.ts'

const REDIRECT: s.Schema<Redirect> = s.struct({
  segment: s.i64,
  brokers: s.list(s.struct({ nodeId: NODE_ID, address: s.struct({ host: s.text, port: s.u16 }) })),
})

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

/** Writes nothing unless the item's error is a redirect. */
export function writeRedirect(w: ByteWriter, { error, redirect }: Redirecting): void {
  if (redirects(error)) REDIRECT.write(w, redirect ?? NO_REDIRECT)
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
  return redirects(error) ? { redirect: REDIRECT.read(r) } : {}
}

/** An item that is followed by a redirect if its error has one. */
export function withRedirect<T extends Redirecting>(item: s.Schema<T>): s.Schema<T & Redirecting> {
  return {
    minBytes: item.minBytes,
    write(w, value) {
      item.write(w, value)
      writeRedirect(w, value)
    },
    read(r) {
      const value = item.read(r)
      return { ...value, ...readRedirect(r, value.error) }
    },
  }
}
