// Client and server for copying entries of a sealed segment between brokers, from a replica or a
// staged tail. Entries beyond the sealed end were never committed and are not served.

import { assert } from '../../base/assert.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Entry, type SegmentRef, sameSegmentRef } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Timer } from '../../ports/clock.ts'
import { dataFrame } from '../../wire/data/codec.ts'
import { encodeEntries, entriesBytes, entryBytes, NO_ENTRIES } from '../../wire/data/entries.ts'
import type { Fetch, Fetched } from '../../wire/data/messages.ts'
import { PEER_CONNECT_MS } from '../common/timings.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'
import type { Flow, Lane } from '../transport/data/types.ts'
import type { Replacements } from './replacements.ts'
import { REPAIR_BUDGET_WAIT_MS_MAX, REPAIR_FETCH_TIMEOUT_MS } from './timings.ts'

type ClientDeps = Pick<RangeContext, 'clock'>

type ServerDeps = Pick<RangeContext, 'budget' | 'metadata' | 'store'>

const PART_BYTES = 256 * 1024
/** Maximum number of concurrent requests per peer. */
const FETCHES_MAX = 16
/**
 * One error object serves all requests, because a returning broker may ask for thousands of
 * segments before it is connected.
 */
const UNREACHABLE = notReady('the source broker cannot be reached')
const NO_FRAMES: readonly Uint8Array[] = []

/** Serves repair requests from other brokers. */
export class RepairServer {
  private readonly context: ServerDeps
  private readonly links: Lane
  private readonly replacements: Replacements
  private readonly running = new Map<NodeId, Set<RepairResponse>>()

  constructor(context: ServerDeps, links: Lane, replacements: Replacements) {
    this.replacements = replacements
    this.context = context
    this.links = links
  }

  onLinkChanged(node: NodeId): void {
    for (const response of this.running.get(node) ?? []) response.flow.close()
    this.running.delete(node)
  }

  receive(from: NodeId, fetch: Fetch): void {
    const ofPeer = getOrAdd(this.running, from, () => new Set<RepairResponse>())
    const response = new RepairResponse(this.links, from, fetch, () => ofPeer.delete(response))
    ofPeer.add(response)
    if (ofPeer.size > FETCHES_MAX) return response.end('too many concurrent repair requests')
    this.read(from, fetch).then(
      (entries) => response.setEntries(entries),
      (error: unknown) => response.end(messageOf(error)),
    )
  }

  private async read(
    peer: NodeId,
    { key, token, from, below, bytesMax }: Fetch,
  ): Promise<readonly Entry[]> {
    const { store, metadata, budget } = this.context
    const topic = ifPresent(metadata.topic(key.topicId))
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    const end = segment?.endEntry
    if (end === undefined)
      throw new EastGuardError('NOT_READY', 'the segment is not sealed on the source broker')
    const found: Entry[] = []
    let bytes = 0
    const take = (entries: readonly Entry[]): boolean => {
      for (const entry of entries) {
        if (entry.entryNumber < from) continue
        bytes += entryBytes(entry)
        if (entry.entryNumber >= Math.min(below, end)) return false
        if (bytes > bytesMax && found.length > 0) return false
        found.push(entry)
      }
      return true
    }
    if (token !== undefined) {
      take((await store.loadTail(key, token)) ?? [])
      return found
    }
    const log = store.find(key)
    if (log === undefined) return found
    if (log.damage !== undefined) throw new EastGuardError('DAMAGED', log.damage)
    if (!this.replacements.offerTo(peer, key))
      throw notReady('the source broker is replacing its own copy of the segment')
    // The scan bypasses the cache, because the requester may discard its own copy once this one has
    // proved readable.
    try {
      for await (const entries of log.verifier.scan(from)) if (!take(entries)) break
    } catch (error) {
      // This copy serves no further request, and no other may have the entries before its damage.
      if (found.length === 0 || !hasCode(error, 'DAMAGED')) throw error
    }
    // A small response does not wait for the budget, because consumers may be waiting for the few
    // entries that a replica lacks after a fail-over.
    await budget.spend(
      'repair_source',
      entriesBytes(found),
      bytes > PART_BYTES ? REPAIR_BUDGET_WAIT_MS_MAX : 0,
    )
    return found
  }
}

class RepairResponse {
  readonly flow: Flow
  private readonly fetch: Fetch
  private readonly onEnd: () => void
  private entries: readonly Entry[] = []
  private at = 0
  private failed: string | undefined
  private hasEntries = false
  private last = false

  constructor(links: Lane, node: NodeId, fetch: Fetch, onEnd: () => void) {
    this.fetch = fetch
    this.onEnd = onEnd
    this.flow = links.flow(node, {
      direction: 'in',
      bulk: true,
      fill: (budget) => this.fill(budget),
    })
  }

  setEntries(entries: readonly Entry[]): void {
    assert(!this.hasEntries, 'a repair request is answered once')
    this.entries = entries
    this.hasEntries = true
    this.flow.ready()
  }

  end(failed: string): void {
    assert(!this.hasEntries, 'a repair request cannot fail after it was answered')
    this.failed = failed
    this.hasEntries = true
    this.flow.ready()
  }

  private fill(budgetBytes: number): readonly Uint8Array[] {
    if (!this.hasEntries || this.last) return NO_FRAMES
    const budget = Math.min(budgetBytes, PART_BYTES)
    const from = this.at
    let bytes = 0
    while (this.at < this.entries.length) {
      bytes += entryBytes(this.entries[this.at] as Entry)
      if (bytes > budget && this.at > from) break
      this.at++
    }
    this.last = this.at === this.entries.length
    const part = this.entries.slice(from, this.at)
    const { id, key } = this.fetch
    const frames = dataFrame(
      { kind: 'fetched', id, failed: this.failed, last: this.last },
      part.length === 0 ? NO_ENTRIES : encodeEntries(segmentRefOf(key), part),
    )
    if (this.last) {
      this.flow.close()
      this.onEnd()
    }
    return frames
  }
}

interface PendingRequest {
  readonly node: NodeId
  readonly ref: SegmentRef
  readonly entries: Entry[]
  timer: Timer
  /** The request, while it waits for the connection. */
  unsent: Fetch | undefined
  readonly settle: (entries: readonly Entry[] | Error) => void
}

/** Requests entries from other brokers. */
export class RepairClient {
  private readonly context: ClientDeps
  private readonly links: Lane
  private readonly pending = new Map<number, PendingRequest>()
  /** Brokers asked before. Requests to them fail at once while the connection is down. */
  private readonly dialled = new Set<NodeId>()
  private lastId = 0
  /** Called when a connection to a broker opens, on either lane. */
  onConnected: (node: NodeId) => void = () => {}

  constructor(context: ClientDeps, links: Lane) {
    this.context = context
    this.links = links
  }

  /**
   * Fetches about `bytesMax` of the entries in [from, below). Rejects with NOT_READY on failure.
   */
  fetch(
    node: NodeId,
    key: SegmentKey,
    token: string | undefined,
    from: number,
    below: number,
    bytesMax: number,
  ): Promise<readonly Entry[]> {
    const id = ++this.lastId
    return new Promise((resolve, reject) => {
      const settle = (result: readonly Entry[] | Error): void => {
        const pending = this.pending.get(id)
        if (pending === undefined) return
        this.pending.delete(id)
        pending.timer.cancel()
        if (result instanceof Error) reject(result)
        else resolve(result)
      }
      const request: Fetch = { kind: 'fetch', id, key, token, from, below, bytesMax }
      const sent = this.links.send(node, request)
      const timer = this.startTimeout(id, sent ? REPAIR_FETCH_TIMEOUT_MS : PEER_CONNECT_MS)
      const unsent = sent ? undefined : request
      this.pending.set(id, { node, ref: segmentRefOf(key), entries: [], timer, unsent, settle })
      if (!sent && this.dialled.has(node)) settle(UNREACHABLE)
      this.dialled.add(node)
    })
  }

  private startTimeout(id: number, ms: number = REPAIR_FETCH_TIMEOUT_MS): Timer {
    return this.context.clock.after(ms, () => {
      this.pending.get(id)?.settle(notReady('the repair request timed out'))
    })
  }

  onLinkChanged(node: NodeId, up: boolean): void {
    for (const [id, request] of Array.from(this.pending)) {
      if (request.node !== node) continue
      if (!up) request.settle(notReady('the connection to the source broker was lost'))
      else if (request.unsent !== undefined && this.links.send(node, request.unsent)) {
        request.unsent = undefined
        request.timer.cancel()
        request.timer = this.startTimeout(id)
      }
    }
    if (up) this.onConnected(node)
  }

  receive(from: NodeId, { id, place, entries, failed, last }: Fetched): void {
    const request = this.pending.get(id)
    if (request === undefined || request.node !== from) return
    if (place !== undefined && !sameSegmentRef(place, request.ref)) {
      request.settle(notReady('the source broker sent entries of another segment'))
      return
    }
    request.entries.push(...entries)
    if (failed !== undefined) request.settle(notReady(failed))
    else if (last) request.settle(request.entries)
    else {
      request.timer.cancel()
      request.timer = this.startTimeout(id)
    }
  }
}

function notReady(what: string): EastGuardError {
  return new EastGuardError('NOT_READY', what)
}
