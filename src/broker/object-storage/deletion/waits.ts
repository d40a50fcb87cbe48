// Tracks how long the collector has seen each object unused and unchanged, on the monotonic clock.
// The elapsed times are saved in the store, so that the next leader of shard 0 continues from them.

import * as z from 'zod'
import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { isUnreadable } from '../format/catalog.ts'
import { encodeObject, findObjectAt, jsonObject } from '../format/manifest.ts'

const KEY = 'collector/waits'
/** Each item is a name, its state and the milliseconds waited. */
const WAITS = jsonObject('waits', z.array(z.tuple([z.string(), z.number(), z.number()])))
/** Only this many waits are saved, oldest first. The others are saved once those have ended. */
const STORED_MAX = 20_000

interface Wait {
  readonly sinceMs: number
  readonly state: number
  pass: number
}

export class Waits {
  private readonly clock: Clock
  private readonly waits = new Map<string, Wait>()
  private pass = 0
  private passStartMs = 0
  private isLoaded = false
  private mayBeStored = false

  constructor(clock: Clock) {
    this.clock = clock
  }

  get needsSaving(): boolean {
    return this.waits.size > 0 || this.mayBeStored
  }

  /** Call it before the pass reads anything. */
  async beginPass(store: ObjectStore): Promise<void> {
    if (!this.isLoaded) await this.load(store)
    this.pass++
    this.passStartMs = this.clock.monotonic()
  }

  /**
   * Whether the named item had been in `state` for `ms` when the pass began. A new item or a
   * changed state starts the wait.
   */
  hasWaited(name: string, state: number, ms: number): boolean {
    assert(this.pass > 0, 'a wait is counted within a pass')
    const known = this.waits.get(name)
    const wait =
      known?.state === state ? known : { sinceMs: this.clock.monotonic(), state, pass: this.pass }
    wait.pass = this.pass
    this.waits.set(name, wait)
    return Math.max(0, this.passStartMs - wait.sinceMs) >= ms
  }

  /** Ends the waits that this pass has not asked about. */
  endPass(): void {
    for (const [name, { pass }] of this.waits) if (pass !== this.pass) this.waits.delete(name)
  }

  end(name: string): void {
    this.waits.delete(name)
  }

  async save(store: ObjectStore): Promise<void> {
    if (!this.needsSaving) return
    const nowMs = this.clock.monotonic()
    const items: [string, number, number][] = []
    for (const [name, { state, sinceMs }] of this.waits)
      if (items.push([name, state, Math.floor(nowMs - sinceMs)]) === STORED_MAX) break
    this.mayBeStored = true
    await (items.length > 0 ? store.put(KEY, encodeObject(WAITS, items)) : store.remove([KEY]))
    this.mayBeStored = items.length > 0
  }

  /** If the object is damaged, all waits start again. */
  private async load(store: ObjectStore): Promise<void> {
    const items = await findObjectAt(store, KEY, WAITS).catch((error: unknown) => {
      if (isUnreadable(error)) return []
      throw error
    })
    const nowMs = this.clock.monotonic()
    for (const [name, state, waitedMs] of items ?? [])
      this.waits.set(name, { sinceMs: nowMs - waitedMs, state, pass: this.pass })
    this.mayBeStored = items !== undefined
    this.isLoaded = true
  }
}
