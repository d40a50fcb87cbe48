// Remembers schemas and failed lookups, and protects the registry: any binary value that starts
// with a zero byte looks as if it named a schema.

import { LruMap } from '../../base/collections/lru-map.ts'
import { messageOf } from '../../base/errors.ts'
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { SchemaId } from '../../base/schema-frame.ts'
import type { SchemaSource } from './messages.ts'
import { RegistryUnavailable } from './registry-client.ts'
import {
  REGISTRY_OUTAGE_MS,
  SCHEMA_MISS_INTERVAL_MS,
  SCHEMA_MISS_TTL_MS,
  SCHEMA_TTL_MS,
} from './timings.ts'
import { Turns } from './turns.ts'

const ENTRIES_MAX = 1000
const CACHE_BYTES_MAX = 8 * 1024 * 1024
/** This many lookups may fail at once, and then one per SCHEMA_MISS_INTERVAL_MS. */
const MISSES_MAX = 20
/** Most chance ids are larger. */
const LIKELY_ID_MAX = 1_000_000

export interface Schema {
  /** Differs for each fetched schema. */
  readonly serial: number
  readonly source: SchemaSource
  readonly bytes: number
  /** Set once it has failed to compile. */
  fault?: string
}

/** A schema, or the reason why there is none. */
export type Lookup = Schema | string

interface Entry {
  readonly found: Lookup
  readonly fetchedMs: number
}

/** A failure to compile is soon retried too, because an overloaded machine may have caused it. */
function isFresh({ found, fetchedMs }: Entry, nowMs: number): boolean {
  const hasFailed = typeof found === 'string' || found.fault !== undefined
  return nowMs < fetchedMs + (hasFailed ? SCHEMA_MISS_TTL_MS : SCHEMA_TTL_MS)
}

const bytesOf = ({ found }: Entry): number => (typeof found === 'string' ? 0 : found.bytes)
const allowance = (): TokenBucket => new TokenBucket(MISSES_MAX, SCHEMA_MISS_INTERVAL_MS)

export class SchemaCache {
  private readonly fetch: (id: SchemaId) => Promise<SchemaSource>
  private readonly nowMs: () => number
  private readonly entries = new LruMap<SchemaId, Entry>(Infinity, { weightOf: bytesOf })
  private readonly turns = new Turns()
  private readonly misses = { repeated: allowance(), single: allowance(), large: allowance() }
  private outage: { readonly reason: string; readonly endMs: number } | undefined
  private serial = 0

  constructor(fetch: (id: SchemaId) => Promise<SchemaSource>, nowMs: () => number) {
    this.fetch = fetch
    this.nowMs = nowMs
  }

  /** Makes one request at a time, so that callers who want the same schema share it. */
  async get(id: SchemaId, isRepeated: boolean = false): Promise<Lookup> {
    const kind = kindOf(id, isRepeated)
    return (
      this.withoutRequest(id, kind) ??
      (await this.turns.run(
        async () => this.withoutRequest(id, kind) ?? (await this.load(id, kind)),
      )) ??
      this.stale(id) ??
      'the registry is too slow for the lookups that are waiting'
    )
  }

  private withoutRequest(id: SchemaId, kind: Kind): Lookup | undefined {
    const now = this.nowMs()
    const entry = this.entries.get(id)
    if (entry !== undefined && isFresh(entry, now)) return this.keep(id, entry)
    if (this.outage !== undefined && now < this.outage.endMs)
      return this.stale(id) ?? this.outage.reason
    if (this.misses[kind].hasToken(now)) return undefined
    return this.stale(id) ?? 'not looked up, because the registry lacked too many other ids'
  }

  private stale(id: SchemaId): Schema | undefined {
    const found = this.entries.get(id)?.found
    return typeof found === 'string' ? undefined : found
  }

  private async load(id: SchemaId, kind: Kind): Promise<Lookup> {
    try {
      const source = await this.fetch(id)
      const texts = [source.text, ...source.references.flatMap(({ name, text }) => [name, text])]
      const bytes = texts.reduce((sum, text) => sum + text.length, 0)
      const found = { serial: this.serial++, source, bytes }
      return this.keep(id, { found, fetchedMs: this.nowMs() })
    } catch (error) {
      const now = this.nowMs()
      const reason = messageOf(error)
      if (error instanceof RegistryUnavailable) {
        this.outage = { reason, endMs: now + REGISTRY_OUTAGE_MS }
        return this.stale(id) ?? reason
      }
      this.misses[kind].charge(now)
      return this.keep(id, { found: reason, fetchedMs: now })
    }
  }

  private keep(id: SchemaId, entry: Entry): Lookup {
    const { entries } = this
    entries.set(id, entry)
    entries.evictWhile(() => entries.size > ENTRIES_MAX || entries.weight > CACHE_BYTES_MAX)
    return entry.found
  }
}

/** Each kind of id has its own allowance, so that chance ids rarely use up that of real ones. */
type Kind = 'repeated' | 'single' | 'large'

function kindOf(id: SchemaId, isRepeated: boolean): Kind {
  if (typeof id === 'number' && id > LIKELY_ID_MAX) return 'large'
  return isRepeated ? 'repeated' : 'single'
}
