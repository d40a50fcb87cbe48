// An in-memory log store for tests of single components. Its commits complete at once.

import { assert } from '../../../src/base/assert.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { crc32c } from '../../../src/base/checksum.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import { maxTimestamp } from '../../../src/model/batch/header.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { ENVELOPE_BYTES, type Entry } from '../../../src/model/segment/entry.ts'
import { keyText, parseKeyText, type SegmentKey } from '../../../src/model/segment/key.ts'
import type {
  AppendCapacity,
  LogStore,
  SegmentListener,
  SegmentLog,
  StagedFile,
  StagedPackage,
} from '../../../src/storage/types.ts'

function stagedFiles(files: ReadonlyMap<string, unknown>): StagedFile[] {
  return Array.from(files.keys(), (name) => {
    const dot = name.indexOf('.')
    return { key: parseKeyText(name.slice(0, dot)), token: name.slice(dot + 1) }
  })
}

export class MemoryLog implements SegmentLog {
  readonly key: SegmentKey
  readonly entries: Entry[] = []
  durableEnd = 0
  highWatermark = 0
  bytes = 0
  firstAppendAt: number | undefined
  sealed = false
  endEntry: number | undefined
  fencedAt: number | undefined
  damage: string | undefined
  private readonly listener: SegmentListener

  constructor(key: SegmentKey, listener: SegmentListener) {
    this.key = key
    this.listener = listener
  }

  get end(): number {
    return this.entries.length
  }

  append(entry: Entry): void {
    assert(!this.sealed && entry.entryNumber === this.end, 'entries are dense')
    this.entries.push(entry)
    this.bytes += ENVELOPE_BYTES + entry.batch.length
  }

  synced(): void {
    if (this.durableEnd === this.end) return
    this.durableEnd = this.end
    this.listener.durable(this)
  }

  advance(highWatermark: number): void {
    assert(highWatermark >= this.highWatermark && highWatermark <= this.durableEnd, 'it moves on')
    this.highWatermark = highWatermark
  }

  get knownHighWatermark(): number {
    return this.highWatermark
  }

  async fence(): Promise<number> {
    this.fencedAt ??= this.end
    this.synced()
    return this.fencedAt
  }

  async seal(end: number): Promise<void> {
    assert(end >= this.highWatermark, 'a seal keeps what was committed')
    this.entries.length = Math.min(end, this.end)
    this.sealed = true
    this.endEntry = end
    this.durableEnd = this.end
    this.highWatermark = this.end
  }

  async install(entries: readonly Entry[]): Promise<void> {
    assert(
      entries.every((entry, i) => entry.entryNumber === this.end + i),
      'entries are dense',
    )
    this.entries.push(...entries)
    for (const { batch } of entries) this.bytes += ENVELOPE_BYTES + batch.length
    this.durableEnd = this.end
    if (this.sealed) this.highWatermark = this.end
  }

  /** There is no file that could be damaged. */
  readonly verifier: SegmentLog['verifier'] = {
    fileBytes: 0,
    fault: undefined,
    verify: async () => {},
    countValid: () => Promise.resolve(this.durableEnd),
    rewriteCorruptPage: async () => {},
    markDamaged: () => {},
    scan: (fromEntry) => this.scan(fromEntry),
  }

  readFile(): never {
    throw new Error('a log in memory has no file')
  }

  wholeFileBytes(): undefined {
    return undefined
  }

  async knownDigest(): Promise<string | undefined> {
    return undefined
  }

  async digest(): Promise<string> {
    return crc32c(concatBytes(this.entries.map(({ batch }) => batch))).toString(16)
  }

  readEntries(fromEntry: number, maxBytes: number): readonly Entry[] | undefined {
    const found: Entry[] = []
    let bytes = 0
    for (const entry of this.entries.slice(fromEntry)) {
      bytes += ENVELOPE_BYTES + entry.batch.length
      if (found.length > 0 && bytes > maxBytes) break
      found.push(entry)
    }
    return found
  }

  readCached(partition: number, offset: number, maxBytes: number): readonly Entry[] | undefined {
    return this.find(partition, offset, maxBytes)
  }

  private find(partition: number, offset: number, maxBytes: number): readonly Entry[] {
    const found: Entry[] = []
    let bytes = 0
    for (const entry of this.entries.slice(0, this.highWatermark)) {
      if (entry.partition !== partition || entry.baseOffset + entry.recordCount <= offset) continue
      bytes += entry.batch.length
      if (found.length > 0 && bytes > maxBytes) break
      found.push(entry)
    }
    return found
  }

  async read(partition: number, offset: number, maxBytes: number): Promise<readonly Entry[]> {
    return this.find(partition, offset, maxBytes)
  }

  async readByTime(partition: number, timestamp: number): Promise<Entry | undefined> {
    return this.entries.find((e) => e.partition === partition && maxTimestamp(e.batch) >= timestamp)
  }

  async *scan(fromEntry: number): AsyncIterable<readonly Entry[]> {
    if (this.damage !== undefined) throw new EastGuardError('DAMAGED', this.damage)
    yield this.entries.slice(fromEntry, this.durableEnd)
  }

  salvage(fromEntry: number): AsyncIterable<readonly Entry[]> {
    return this.scan(fromEntry)
  }
}

export class MemoryStore implements LogStore {
  readonly logs: Map<string, MemoryLog> = new Map()
  readonly states: Map<string, Uint8Array> = new Map()
  readonly tails: Map<string, readonly Entry[]> = new Map()
  roomBytes: number = Number.POSITIVE_INFINITY

  capacity(): AppendCapacity {
    return 'ok'
  }

  commit(): void {
    for (const log of this.logs.values()) log.synced()
  }

  create(key: SegmentKey, listener: SegmentListener): MemoryLog {
    const log = new MemoryLog(key, listener)
    this.logs.set(keyText(key), log)
    return log
  }

  find(key: SegmentKey): MemoryLog | undefined {
    return this.logs.get(keyText(key))
  }

  keys(of?: TopicId): readonly SegmentKey[] {
    const keys = [...this.logs.values()].map((log) => log.key)
    return of === undefined ? keys : keys.filter((key) => key.topicId === of)
  }

  async topics(): Promise<ReadonlySet<TopicId>> {
    return new Set(this.keys().map((key) => key.topicId))
  }

  async flush(): Promise<void> {}
  stopWaitingForSpace(): void {}

  isFull = false
  readonly freeBytes: number = 2 ** 40
  readonly totalBytes: number = 2 ** 40
  readonly reserveBytes: number = 0
  oldestSyncAgeMs(): number {
    return 0
  }

  async stageState(key: SegmentKey, token: string, state: Uint8Array): Promise<void> {
    this.states.set(`${keyText(key)}.${token}`, state.slice())
  }

  async stageSnapshot(key: SegmentKey, token: string, staged: StagedPackage): Promise<void> {
    await this.stageState(key, token, staged.state as Uint8Array)
    const { tail } = staged
    if (tail !== undefined) this.tails.set(`${keyText(tail.of)}.${token}`, [...tail.entries])
  }

  async loadTail(of: SegmentKey, token: string): Promise<readonly Entry[] | undefined> {
    return this.tails.get(`${keyText(of)}.${token}`)
  }

  async dropTail(of: SegmentKey, token: string): Promise<void> {
    this.tails.delete(`${keyText(of)}.${token}`)
  }

  async staged(): ReturnType<LogStore['staged']> {
    return { states: stagedFiles(this.states), tails: stagedFiles(this.tails), ranges: [] }
  }

  async clearDamageIfIntact(): Promise<boolean> {
    return false
  }

  async quarantine(): Promise<void> {}

  canReceiveFile(): boolean {
    return false
  }

  draftState(): never {
    throw new Error('a store in memory has no files')
  }

  receiveFile(): never {
    throw new Error('a store in memory has no files')
  }

  async replaceSegment(key: SegmentKey): Promise<void> {
    this.logs.delete(keyText(key))
  }

  async loadState(key: SegmentKey, token: string): Promise<Uint8Array | undefined> {
    return this.states.get(`${keyText(key)}.${token}`)
  }

  async dropState(key: SegmentKey, token: string): Promise<void> {
    this.states.delete(`${keyText(key)}.${token}`)
  }

  dropRange(topicId: TopicId, range: number): Promise<void> {
    return this.dropSegments(this.keys(topicId).filter((key) => key.range === range))
  }

  async keepState(key: SegmentKey, token: string): Promise<void> {
    for (const name of this.states.keys()) {
      if (name.startsWith(`${keyText(key)}.`) && !name.endsWith(token)) this.states.delete(name)
    }
  }

  async dropSegments(keys: readonly SegmentKey[]): Promise<void> {
    for (const key of keys) this.logs.delete(keyText(key))
  }

  hasFiles(topicId: TopicId): boolean {
    return this.keys(topicId).length > 0
  }

  async dropTopic(topicId: TopicId): Promise<void> {
    for (const [name, log] of this.logs) if (log.key.topicId === topicId) this.logs.delete(name)
  }

  async close(): Promise<void> {}
}
