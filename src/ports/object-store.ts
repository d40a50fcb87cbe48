// The object store port: a flat set of keys with immutable values, as S3 has.
//
// An object appears whole or not at all, and `get` and `list` see every completed `put` and `remove`.
// Objects are small enough to hold in memory, so there are no multipart uploads.
//
// A call fails if it makes no progress for the store's time-out, and only with an ObjectStoreError. A
// `put` or `remove` that failed as `unavailable` may still take effect, even later.

/**
 * `not-found` is a definite answer about one key. A missing bucket or root directory is `unavailable`,
 * because it says nothing about the object. `untrusted` means that the server's certificate was refused.
 */
export type ObjectFault = 'not-found' | 'exists' | 'denied' | 'untrusted' | 'unavailable'

/** Its message never contains credentials. */
export class ObjectStoreError extends Error {
  override readonly name: string = 'ObjectStoreError'
  readonly fault: ObjectFault

  constructor(fault: ObjectFault, message: string) {
    super(message)
    this.fault = fault
  }
}

export interface ByteRange {
  readonly from: number
  /** At least 1. */
  readonly bytes: number
}

export interface ListedObject {
  readonly key: string
  readonly bytes: number
  /** When it was written, by the store's clock. */
  readonly modifiedMs: number
}

export interface ObjectPage {
  /** In the byte order of their keys. */
  readonly objects: readonly ListedObject[]
  /** Whether to ask again, after the last key. Never true for an empty page. */
  readonly more: boolean
}

/**
 * Keys are relative to the store's prefix. They consist of `/`-separated names of ASCII letters,
 * digits, `.`, `_` and `-`. No name begins with a dot, and no key is a directory of another.
 *
 * No name may continue that of a directory beside it with `-` or `.`, as in `a/x` and `a-b`. Servers
 * that keep a tree, such as SeaweedFS, list exactly those keys out of byte order. `list` then fails
 * as `unavailable`, so that it never skips or repeats an object.
 */
export interface ObjectStore {
  /** The location, for logs and messages. */
  readonly url: string
  /**
   * Resolves when the store has verified the bytes and stored them durably. With `ifAbsent`, an
   * existing object stays, and the call fails with `exists`, unless the server has no conditional
   * writes; broker/object-storage/store/exclusive-put.ts makes up for that. The bytes must not change meanwhile.
   */
  put(key: string, bytes: Uint8Array, options?: { readonly ifAbsent: boolean }): Promise<void>
  /** Returns fewer bytes than the range has only where the object ends, and none beyond its end. */
  get(key: string, range?: ByteRange): Promise<Uint8Array>
  /** Up to 1,000 objects at any depth below `directory`, which ends with `/`, whose keys follow `after`. */
  list(directory: string, after?: string): Promise<ObjectPage>
  /** Removes up to 1,000 objects. Succeeds for those that do not exist. */
  remove(keys: readonly string[]): Promise<void>
  /** Fails the calls in progress and all later ones as `unavailable`. */
  close(): void
}
