// Copies a verified segment as the bytes of one replica's file. Replicas divide the same entries
// into different blocks, so a copy that loses its source starts again with the next.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { deadlineIn, within } from '../../base/timing.ts'
import type { Segment } from '../../core/metadata/types.ts'
import { DIGEST_PROOF_MS } from '../../core/segment/timings.ts'
import type { NodeId } from '../../model/ids.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { HEADER_PAGE_BYTES } from '../../storage/segment/format.ts'
import type { SegmentLog } from '../../storage/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { CHECK_FILE, FILE_CHUNK_BYTES, FILE_SIZE, READ_FILE } from './file-transfer.ts'
import { FAILED_SOURCE_MS, REPAIR_FETCH_TIMEOUT_MS } from './timings.ts'

type CopierDeps = Pick<RangeContext, 'budget' | 'log' | 'metadata' | 'nodeId' | 'store'>

/** The requests of one copy that are in flight or unprocessed. This bounds its memory. */
const CHUNKS_AHEAD = 4
/** A copy that lacks a smaller share of its entries is cheaper to complete than to replace. */
const MISSING_SHARE_MIN = 1 / 8
/** After this many transfers have broken off, a segment is copied by entries, which can resume. */
const TRANSFERS_MAX = 4

/** One segment's copy, over all its attempts. */
export interface FileCopy {
  readonly key: SegmentKey
  transfers: number
  /** The entries that the latest transfer has verified. */
  verified: number
  /** The sources whose file was invalid, each with the number of entries before the fault. */
  readonly invalid: Map<NodeId, number>
  isNeeded(): boolean
  onVerified(entries: number): void
}

/** `unsuitable`: only entries can be copied. `unavailable`: no source has answered to the end. */
type Failure = 'unsuitable' | 'unavailable'

export class FileCopier {
  private readonly scope: Scope
  private readonly context: CopierDeps
  private readonly calls: PeerCalls
  private readonly isAlive: (node: NodeId) => boolean
  /** The source of each running transfer. */
  private readonly running = new Map<FileCopy, NodeId>()
  private readonly failedAtMs = new Map<NodeId, number>()
  private readonly copiedAtMs = new WeakMap<SegmentLog, number>()

  constructor(
    scope: Scope,
    context: CopierDeps,
    calls: PeerCalls,
    isAlive: (node: NodeId) => boolean,
  ) {
    this.scope = scope
    this.context = context
    this.calls = calls
    this.isAlive = isAlive
  }

  isRunning(copy: FileCopy): boolean {
    return this.running.has(copy)
  }

  /** Whether the digest that was computed as this file arrived is still a recent proof. */
  isJustCopied(log: SegmentLog): boolean {
    return this.msSince(this.copiedAtMs.get(log)) < DIGEST_PROOF_MS
  }

  /** Whether another replica is alive, and is neither draining nor removed. */
  hasLastingSource(replicas: readonly NodeId[]): boolean {
    const { metadata, nodeId } = this.context
    return replicas.some(
      (node) =>
        node !== nodeId && this.isAlive(node) && metadata.state.nodes.get(node)?.role === 'member',
    )
  }

  suits(
    { key, transfers }: FileCopy,
    { digest, bytes = Infinity, endEntry = 0 }: Segment,
  ): boolean {
    const { store } = this.context
    if (digest === '' || bytes <= TINY_SEGMENT_BYTES_MAX || transfers >= TRANSFERS_MAX) return false
    const log = store.find(key)
    const missing = endEntry - (log === undefined || log.damage !== undefined ? 0 : log.end)
    if (missing <= MISSING_SHARE_MIN * endEntry) return false
    return store.canReceiveFile(key, endEntry)
  }

  /** Tries each source once. Rejects with STORAGE_FULL or a disk error. */
  async copy(copy: FileCopy, segment: Segment): Promise<{ readonly source: NodeId } | Failure> {
    let hasFiles = true
    for (const source of this.sourcesOf(segment)) {
      if (copy.invalid.has(source) || !copy.isNeeded()) continue
      this.running.set(copy, source)
      copy.verified = 0
      try {
        if (await this.copyFrom(source, copy, segment)) return { source }
        hasFiles = false
      } catch (error) {
        if (!(error instanceof EastGuardError) || error.code === 'STORAGE_FULL') throw error
        if (copy.isNeeded()) this.onFailed(source, copy, error)
      } finally {
        this.running.delete(copy)
      }
    }
    return hasFiles && copy.invalid.size === 0 ? 'unavailable' : 'unsuitable'
  }

  /**
   * Call once the local copy is complete. A source that finds its damage stops serving the segment,
   * and its intact entries may be needed until then.
   */
  reportInvalidSources({ key, invalid }: FileCopy): void {
    // If the call is lost, the source's next scrub finds the damage.
    for (const source of invalid.keys())
      this.calls.call(source, CHECK_FILE, key, REPAIR_FETCH_TIMEOUT_MS).catch(() => {})
  }

  private onFailed(
    source: NodeId,
    { key, invalid, verified }: FileCopy,
    err: EastGuardError,
  ): void {
    if (err.code === 'DAMAGED') {
      invalid.set(source, verified)
      this.context.log.warn("another broker's copy of a segment is invalid", {
        ...key,
        source,
        err,
      })
    } else this.failedAtMs.set(source, this.scope.clock.monotonic())
  }

  /** Idle sources come first, and those that may be down last. */
  private sourcesOf({ replicas }: Segment): readonly NodeId[] {
    const { metadata, nodeId } = this.context
    const busy = new Set(this.running.values())
    const rank = (node: NodeId): number => {
      if (!this.isAlive(node)) return 4
      if (this.msSince(this.failedAtMs.get(node)) < FAILED_SOURCE_MS) return 3
      if (metadata.state.nodes.get(node)?.role === 'removed') return 2
      return busy.has(node) ? 1 : 0
    }
    return replicas.filter((node) => node !== nodeId).sort((a, b) => rank(a) - rank(b))
  }

  /** Returns false if the source has no complete file. */
  private async copyFrom(
    source: NodeId,
    copy: FileCopy,
    { endEntry = 0, digest }: Segment,
  ): Promise<boolean> {
    const { store } = this.context
    const { key } = copy
    const fileBytes = await this.calls.call(
      source,
      FILE_SIZE,
      { key, endEntry },
      REPAIR_FETCH_TIMEOUT_MS,
    )
    if (fileBytes === undefined) return false
    const read = (position: number): Promise<Uint8Array> => {
      const bytes = Math.min(FILE_CHUNK_BYTES, fileBytes - position)
      const request = { key, endEntry, fileBytes, position, bytes }
      return this.calls.call(source, READ_FILE, request, CHUNKS_AHEAD * REPAIR_FETCH_TIMEOUT_MS)
    }
    const log = await store.receiveFile(key, {
      endEntry,
      digest,
      fileBytes,
      chunks: this.chunks(copy, fileBytes, read),
      isNeeded: () => copy.isNeeded(),
      onVerified: (entries) => {
        copy.verified += entries
        copy.onVerified(entries)
      },
    })
    this.copiedAtMs.set(log, this.scope.clock.monotonic())
    return true
  }

  private async *chunks(
    copy: FileCopy,
    fileBytes: number,
    read: (position: number) => Promise<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    copy.transfers++
    const ahead: Promise<Uint8Array>[] = []
    for (let position = HEADER_PAGE_BYTES; ; ) {
      for (; ahead.length < CHUNKS_AHEAD && position < fileBytes; position += FILE_CHUNK_BYTES) {
        const response = read(position)
        // The requests that follow a failed one are never awaited.
        response.catch(() => {})
        ahead.push(response)
      }
      const next = ahead.shift()
      if (next === undefined) return
      const chunk = await this.inTime(next)
      await this.scope.wait(this.context.budget.afterStep('repair', chunk.length))
      if (!copy.isNeeded()) throw new EastGuardError('NOT_READY', 'the copy is no longer needed')
      yield chunk
    }
  }

  /** On a slow link a response waits for the earlier ones, so its time starts after them. */
  private inTime<T>(response: Promise<T>): Promise<T> {
    const { clock } = this.scope
    return within(clock, deadlineIn(clock, REPAIR_FETCH_TIMEOUT_MS), 'the copy', response)
  }

  private msSince(atMs: number = Number.NEGATIVE_INFINITY): number {
    return this.scope.clock.monotonic() - atMs
  }
}
