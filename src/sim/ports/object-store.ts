// An in-memory bucket in virtual time, with one connection per simulated process.
//
//   call ──latency──> effect ──latency──> answer
//
// Effects run on the bucket's clock, so a request in flight lands even if its connection is closed
// or has timed out. Answers run on the process's clock, so they wait while it is paused.

import { assert } from '../../base/assert.ts'
import { directoryProblem, KEYS_MAX, keyProblem, removalProblem } from '../../base/object-keys.ts'
import type { Prng } from '../../base/prng.ts'
import type { Clock } from '../../ports/clock.ts'
import {
  type ByteRange,
  type ObjectFault,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../../ports/object-store.ts'

/** `refuse` fails each request after the usual latency, and `hang` after the time-out. */
type Outage = 'none' | 'refuse' | 'hang'

export interface ObjectStoreFaults {
  /** The bounds of a round trip. */
  latencyMs: readonly [number, number]
  timeoutMs: number
  /** The probability that a request fails without effect. */
  failBefore: number
  /** The probability that it takes effect and then fails. */
  failAfter: number
  /** The probability that it fails, and takes effect up to `lateMs` afterwards. */
  failLate: number
  lateMs: number
  outage: Outage
  /** Whether a put with `ifAbsent` replaces an existing object, as it does on some servers. */
  ignoresConditions: boolean
}

export interface ObjectDamage {
  readonly kind: 'flip' | 'truncate' | 'empty'
  /** The byte to flip a bit in, or the first one to cut off. A random one by default. */
  readonly at?: number
  /** Whether the modification time changes, as after an overwrite. */
  readonly touch?: boolean
}

export interface SimObjectConnection extends ObjectStore {
  /** An outage of this connection alone. */
  outage: Outage
}

/** `put` is reported once it has replaced `previous`, and `remove` only if the object existed. */
export type ObjectChange = { readonly key: string; readonly connection: SimObjectConnection } & (
  | { readonly kind: 'put'; readonly bytes: Uint8Array; readonly previous: Uint8Array | undefined }
  | { readonly kind: 'remove'; readonly previous: Uint8Array }
)

type Operation = 'put' | 'get' | 'list' | 'remove'

interface Stored {
  readonly bytes: Uint8Array
  readonly modifiedMs: number
}

interface Link {
  readonly clock: Pick<Clock, 'after'>
  readonly connection: SimObjectConnection
  /** Fails a call in progress. */
  readonly running: Set<(error: ObjectStoreError) => void>
  closed: boolean
}

const LOCATION = 's3://simulated'

export class SimObjectStore {
  /** May be changed at any time. */
  readonly faults: ObjectStoreFaults
  /** Requests sent, including those that failed, and the bytes that were stored and read. */
  readonly counts = { put: 0, get: 0, list: 0, remove: 0, bytesPut: 0, bytesGot: 0 }
  private readonly clock: Pick<Clock, 'after' | 'wall'>
  private readonly rng: Prng
  private readonly objects = new Map<string, Stored>()
  private readonly observers = new Set<(change: ObjectChange) => void>()

  constructor(
    clock: Pick<Clock, 'after' | 'wall'>,
    rng: Prng,
    faults: Partial<ObjectStoreFaults> = {},
  ) {
    this.clock = clock
    this.rng = rng
    this.faults = {
      latencyMs: [2, 20],
      timeoutMs: 30_000,
      failBefore: 0,
      failAfter: 0,
      failLate: 0,
      lateMs: 10_000,
      outage: 'none',
      ignoresConditions: false,
      ...faults,
    }
  }

  /** With a process's clock, answers wait while the process is paused, and stop when it is killed. */
  connect(clock: Pick<Clock, 'after'> = this.clock): SimObjectConnection {
    const connection: SimObjectConnection = {
      url: LOCATION,
      outage: 'none',
      put: (key, bytes, options) => {
        // Copied, because the effect may come after the caller has reused its buffer.
        const copy = new Uint8Array(bytes)
        return this.request(link, 'put', keyProblem(key), () =>
          this.write(connection, key, copy, options?.ifAbsent === true),
        )
      },
      get: (key, range) =>
        this.request(link, 'get', keyProblem(key, range), () => this.read(key, range)),
      list: (directory, after = '') =>
        this.request(link, 'list', directoryProblem(directory), () => this.page(directory, after)),
      remove: (keys) => {
        const copy = [...keys]
        return this.request(link, 'remove', removalProblem(keys), () =>
          this.erase(connection, copy),
        )
      },
      close: () => {
        link.closed = true
        for (const fail of link.running) fail(failure('unavailable', 'the store is closed'))
      },
    }
    const link: Link = { clock, connection, running: new Set(), closed: false }
    return connection
  }

  /** Calls `observer` when a put or removal takes effect. Returns a function that stops this. */
  observe(observer: (change: ObjectChange) => void): () => void {
    this.observers.add(observer)
    return () => void this.observers.delete(observer)
  }

  // The following controls act at once, and are neither counted nor observed.

  /** In byte order. */
  keys(prefix: string = ''): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  /** The stored bytes themselves, which must not be changed. */
  peek(key: string): Uint8Array | undefined {
    return this.objects.get(key)?.bytes
  }

  /** False if there was no such object. */
  delete(key: string): boolean {
    return this.objects.delete(key)
  }

  /** Flips one bit, in the byte `at` or a random one. */
  corrupt(key: string, at?: number): void {
    this.damage(key, at === undefined ? { kind: 'flip' } : { kind: 'flip', at })
  }

  damage(key: string, { kind, at, touch = false }: ObjectDamage): void {
    const stored = this.objects.get(key)
    assert(stored !== undefined, `the object ${key} exists`)
    const position = kind === 'empty' ? 0 : (at ?? this.rng.below(stored.bytes.length))
    // Copied, because observers may have kept the original.
    const bytes = stored.bytes.slice(0, kind === 'flip' ? undefined : position)
    if (kind === 'flip') {
      const byte = bytes[position]
      assert(byte !== undefined, `the object ${key} has a byte at ${position}`)
      bytes[position] = byte ^ (1 << this.rng.below(8))
    }
    this.objects.set(key, { bytes, modifiedMs: touch ? this.clock.wall() : stored.modifiedMs })
  }

  /** `effect` returns its error, so that what an observer throws is not taken for the store's. */
  private request<T>(
    link: Link,
    operation: Operation,
    problem: string | undefined,
    effect: () => T | ObjectStoreError,
  ): Promise<T> {
    if (link.closed) return Promise.reject(failure('unavailable', 'the store is closed'))
    if (problem !== undefined) return Promise.reject(failure('denied', problem))
    this.counts[operation]++
    return new Promise((resolve, reject) => {
      const finish = (result: T | ObjectStoreError): void => {
        timer.cancel()
        link.running.delete(finish)
        if (result instanceof ObjectStoreError) reject(result)
        else resolve(result)
      }
      const { timeoutMs } = this.faults
      const timer = link.clock.after(timeoutMs, () =>
        finish(failure('unavailable', `the ${operation} timed out after ${timeoutMs} ms`)),
      )
      link.running.add(finish)
      this.clock.after(this.oneWayMs(), () => {
        const outages = [this.faults.outage, link.connection.outage]
        if (outages.includes('hang')) return
        const result = outages.includes('refuse')
          ? failure('unavailable', `the ${operation} was refused`)
          : this.arrive(operation, effect)
        link.clock.after(this.oneWayMs(), () => finish(result))
      })
    })
  }

  private arrive<T>(operation: Operation, effect: () => T): T | ObjectStoreError {
    const { failBefore, failAfter, failLate, lateMs, latencyMs } = this.faults
    const draw = this.rng.float()
    if (draw >= failBefore + failAfter + failLate) return effect()
    if (draw >= failBefore + failAfter)
      this.clock.after(latencyMs[1] / 2 + this.rng.float() * lateMs, () => void effect())
    else if (draw >= failBefore) effect()
    return failure('unavailable', `the ${operation} failed`)
  }

  private oneWayMs(): number {
    const [least, most] = this.faults.latencyMs
    return (least + this.rng.float() * (most - least)) / 2
  }

  private write(
    connection: SimObjectConnection,
    key: string,
    bytes: Uint8Array,
    ifAbsent: boolean,
  ): ObjectStoreError | undefined {
    const previous = this.peek(key)
    if (ifAbsent && previous !== undefined && !this.faults.ignoresConditions)
      return failure('exists', `${key} already exists`)
    this.objects.set(key, { bytes, modifiedMs: this.clock.wall() })
    this.counts.bytesPut += bytes.length
    for (const observer of this.observers)
      observer({ kind: 'put', key, bytes, previous, connection })
    return undefined
  }

  private read(key: string, range: ByteRange | undefined): Uint8Array | ObjectStoreError {
    const stored = this.peek(key)
    if (stored === undefined) return failure('not-found', `${key} does not exist`)
    // Copied, because the caller owns the result.
    const bytes = stored.slice(range?.from, range && range.from + range.bytes)
    this.counts.bytesGot += bytes.length
    return bytes
  }

  private page(directory: string, after: string): ObjectPage {
    const keys = this.keys(directory).filter((key) => key > after)
    const objects = keys.slice(0, KEYS_MAX).map((key) => {
      const { bytes, modifiedMs } = this.objects.get(key) as Stored
      return { key, bytes: bytes.length, modifiedMs }
    })
    return { objects, more: keys.length > KEYS_MAX }
  }

  private erase(connection: SimObjectConnection, keys: readonly string[]): void {
    for (const key of keys) {
      const previous = this.peek(key)
      if (previous === undefined) continue
      this.objects.delete(key)
      for (const observer of this.observers) observer({ kind: 'remove', key, previous, connection })
    }
  }
}

function failure(fault: ObjectFault, reason: string): ObjectStoreError {
  return new ObjectStoreError(fault, `${LOCATION}: ${reason}`)
}
