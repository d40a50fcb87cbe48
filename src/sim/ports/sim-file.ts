// Page cache model of one file, including the older versions that a power cut can restore.
//
//   page 0   page 1   page 2
//     N        N        N        current pages: immutable, so copies share them
//              │        │
//              A        B, A     older versions that may still be on the device
//
// A page without older versions is durable. A sync covers only writes made before it began, which
// `replacedIn` identifies. The file size is versioned in the same way.
//
// After a failed sync, pages can be marked clean without being written: they stay readable, later
// syncs skip them, and a power cut reverts them. A write makes the whole page dirty again.

import { assert } from '../../base/assert.ts'
import type { Prng } from '../../base/prng.ts'

export const PAGE_BYTES = 4096
/** The drive's atomic write unit. */
const SECTOR_BYTES = 512

/** Each unsynced change survives a crash independently, with probability `share`. */
export interface SurvivalOdds {
  readonly rng: Prng
  readonly share: number
}

type Page = Uint8Array

/** Stands in for missing pages. */
const ZERO_PAGE: Page = new Uint8Array(PAGE_BYTES)

interface Older<T> {
  readonly value: T
  /** Number of syncs begun before this version was replaced. */
  readonly replacedIn: number
}

export class SimFile {
  readonly kind = 'file' as const
  size = 0
  private pages = new Map<number, Page>()
  /** Older versions of each page. The first is the one on the device. */
  private older = new Map<number, Older<Page>[]>()
  private olderSizes: Older<number>[] = []
  /** On-device contents of pages that a failed sync marked clean. */
  private lost = new Map<number, Page>()
  private lostSize: number | undefined
  private syncs = 0

  read(into: Uint8Array, position: number): number {
    const count = Math.max(0, Math.min(into.length, this.size - position))
    for (const { page, from, to, at } of parts(position, count)) {
      into.set(this.page(page).subarray(from, to), at)
    }
    return count
  }

  /** `bytes` must not change afterwards. */
  write(bytes: Uint8Array, position: number): void {
    for (const part of parts(position, bytes.length)) {
      this.replace(part.page, patched(this.page(part.page), part, bytes))
    }
    const end = position + bytes.length
    if (bytes.length > 0) this.resize(Math.max(this.size, end))
    // The size is persisted with the file's last page.
    if (this.lostSize !== undefined && end >= this.size) {
      remember(this.olderSizes, this.lostSize, this.syncs)
      this.lostSize = undefined
    }
  }

  /** Just these bytes are durable; unsynced ones that share a page with them are not. */
  writeDurable(bytes: Uint8Array, position: number): void {
    for (const part of parts(position, bytes.length)) {
      const { page } = part
      if (part.to - part.from === PAGE_BYTES) {
        this.older.delete(page)
        this.lost.delete(page)
      }
      this.changeCopies(page, (copy) => patched(copy, part, bytes))
    }
    const end = position + bytes.length
    this.olderSizes = this.olderSizes.map((one) => ({ ...one, value: Math.max(one.value, end) }))
    if (this.lostSize !== undefined) this.lostSize = Math.max(this.lostSize, end)
    this.size = Math.max(this.size, end)
  }

  truncate(length: number): void {
    if (length < this.size) {
      for (const page of this.pages.keys()) {
        const kept = length - page * PAGE_BYTES
        if (kept < PAGE_BYTES) this.replace(page, cutPage(this.page(page), kept))
      }
    }
    this.resize(length)
  }

  /** The ticket is for `endSync` or `failSync`. */
  beginSync(): number {
    return this.syncs++
  }

  endSync(ticket: number): void {
    for (const [page, older] of this.older) {
      const left = older.filter(({ replacedIn }) => replacedIn > ticket)
      if (left.length === 0) this.older.delete(page)
      else if (left.length < older.length) this.older.set(page, left)
    }
    this.olderSizes = this.olderSizes.filter(({ replacedIn }) => replacedIn > ticket)
  }

  /** Marks random dirty pages clean without writing them, and sometimes evicts them. */
  failSync(ticket: number, rng: Prng): void {
    const dropped = rng.below(4) === 0
    for (const [page, older] of this.older) {
      const [onDevice] = older
      if (onDevice === undefined || onDevice.replacedIn > ticket || rng.below(4) === 0) continue
      const [next, ...left] = older.filter(({ replacedIn }) => replacedIn > ticket)
      if (next !== undefined) {
        this.older.set(page, [{ ...next, value: onDevice.value }, ...left])
        continue
      }
      this.older.delete(page)
      if (dropped) this.setPage(page, onDevice.value)
      else this.lost.set(page, onDevice.value)
    }
    const [size] = this.olderSizes
    if (size !== undefined && this.olderSizes.every(({ replacedIn }) => replacedIn <= ticket)) {
      this.lostSize = size.value
      this.olderSizes = []
    }
  }

  /** If `odds` is undefined, all unsynced data is lost. */
  powerCut(odds: SurvivalOdds | undefined): void {
    for (const [page, older] of this.older) {
      this.setPage(page, survivingPage(older, this.page(page), odds))
    }
    for (const [page, onDevice] of this.lost) this.setPage(page, onDevice)
    const size = survivingSize(this.olderSizes, this.lostSize ?? this.size, odds)
    this.older.clear()
    this.lost.clear()
    this.olderSizes = []
    this.lostSize = undefined
    this.size = size
    for (const page of this.pages.keys()) {
      const kept = size - page * PAGE_BYTES
      if (kept < PAGE_BYTES) this.setPage(page, cutPage(this.page(page), kept))
    }
  }

  /** The contents that a worst-case power cut would leave. */
  durable(): Uint8Array {
    const size = survivingSize(this.olderSizes, this.lostSize ?? this.size, undefined)
    const bytes = new Uint8Array(size)
    for (let page = 0; page * PAGE_BYTES < size; page++) {
      const older = this.older.get(page) ?? []
      const durable = this.lost.get(page) ?? survivingPage(older, this.page(page), undefined)
      const at = page * PAGE_BYTES
      if (durable !== ZERO_PAGE) bytes.set(durable.subarray(0, size - at), at)
    }
    return bytes
  }

  /** Applies an interrupted write: random pages, some torn at a sector boundary. */
  writeSome(bytes: Uint8Array, position: number, { rng, share }: SurvivalOdds): void {
    for (const { page, from, to, at } of parts(position, bytes.length)) {
      let length = to - from
      if (rng.float() >= share) {
        if (rng.below(4) > 0) continue
        length = Math.min(length, sectorEnd(from + rng.below(length)) - from)
      }
      this.write(bytes.slice(at, at + length), page * PAGE_BYTES + from)
    }
  }

  /** Flips the bit in every version of its page. */
  flipBit(byte: number, bit: number): void {
    assert(byte < this.size, `byte ${byte} is beyond the end of the file, at ${this.size}`)
    const page = Math.floor(byte / PAGE_BYTES)
    const flipped = (bytes: Page): Page => {
      const copy = bytes.slice()
      copy[byte % PAGE_BYTES] = (copy[byte % PAGE_BYTES] as number) ^ (1 << bit)
      return copy
    }
    this.changeCopies(page, flipped)
  }

  copy(): SimFile {
    const file = new SimFile()
    file.size = this.size
    file.pages = new Map(this.pages)
    for (const [page, older] of this.older) file.older.set(page, [...older])
    file.olderSizes = [...this.olderSizes]
    file.lost = new Map(this.lost)
    file.lostSize = this.lostSize
    file.syncs = this.syncs
    return file
  }

  private page(page: number): Page {
    return this.pages.get(page) ?? ZERO_PAGE
  }

  private setPage(page: number, bytes: Page): void {
    if (bytes === ZERO_PAGE) this.pages.delete(page)
    else this.pages.set(page, bytes)
  }

  /** Applies `change` to every version of a page. */
  private changeCopies(page: number, change: (bytes: Page) => Page): void {
    this.setPage(page, change(this.page(page)))
    const older = this.older.get(page)
    if (older !== undefined) {
      const changed = older.map((one) => ({ ...one, value: change(one.value) }))
      this.older.set(page, changed)
    }
    const onDevice = this.lost.get(page)
    if (onDevice !== undefined) this.lost.set(page, change(onDevice))
  }

  private replace(page: number, next: Page): void {
    const now = this.page(page)
    if (next === now) return
    const older = this.older.get(page)
    if (older === undefined) {
      this.older.set(page, [{ value: this.lost.get(page) ?? now, replacedIn: this.syncs }])
      this.lost.delete(page)
    } else {
      remember(older, now, this.syncs)
    }
    this.setPage(page, next)
  }

  private resize(size: number): void {
    if (size === this.size) return
    remember(this.olderSizes, this.lostSize ?? this.size, this.syncs)
    this.lostSize = undefined
    this.size = size
  }
}

/** Keeps only the first and last version between two syncs, to bound memory. */
function remember<T>(older: Older<T>[], value: T, replacedIn: number): void {
  if (older.at(-1)?.replacedIn === replacedIn && older.at(-2)?.replacedIn === replacedIn) {
    older.pop()
  }
  older.push({ value, replacedIn })
}

interface Part {
  readonly page: number
  /** Byte range within the page. */
  readonly from: number
  readonly to: number
  /** Offset in the caller's buffer. */
  readonly at: number
}

function parts(position: number, length: number): Part[] {
  const found: Part[] = []
  for (let at = 0; at < length; ) {
    const page = Math.floor((position + at) / PAGE_BYTES)
    const from = position + at - page * PAGE_BYTES
    const to = Math.min(PAGE_BYTES, from + length - at)
    found.push({ page, from, to, at })
    at += to - from
  }
  return found
}

function patched(page: Page, { from, to, at }: Part, bytes: Uint8Array): Page {
  if (to - from === PAGE_BYTES) return bytes.subarray(at, at + PAGE_BYTES)
  const copy = page.slice()
  copy.set(bytes.subarray(at, at + to - from), from)
  return copy
}

/** Returns the page zeroed after its first `kept` bytes. */
function cutPage(page: Page, kept: number): Page {
  if (kept <= 0 || page === ZERO_PAGE) return ZERO_PAGE
  return page.slice().fill(0, kept)
}

function survivingPage(
  older: readonly Older<Page>[],
  newest: Page,
  odds: SurvivalOdds | undefined,
): Page {
  const onDevice = older[0]?.value ?? newest
  if (odds === undefined) return onDevice
  const { rng, share } = odds
  const pick = rng.float() < share ? newest : (older[rng.below(older.length)]?.value ?? newest)
  if (rng.below(8) > 0) return pick
  // Torn write: only the first sectors reached the device.
  const torn = onDevice.slice()
  const end = sectorEnd(rng.below(PAGE_BYTES))
  torn.set(newest.subarray(0, end))
  return torn
}

function survivingSize(
  older: readonly Older<number>[],
  newest: number,
  odds: SurvivalOdds | undefined,
): number {
  const onDevice = older[0]?.value ?? newest
  if (odds === undefined || older.length === 0) return onDevice
  const { rng, share } = odds
  if (rng.float() < share) return newest
  const pick = older[rng.below(older.length)]?.value ?? newest
  if (newest <= pick || rng.below(2) === 0) return pick
  // A file that grows does so page by page.
  return Math.min(
    newest,
    (Math.floor((pick + rng.below(newest - pick)) / PAGE_BYTES) + 1) * PAGE_BYTES,
  )
}

function sectorEnd(byte: number): number {
  return (Math.floor(byte / SECTOR_BYTES) + 1) * SECTOR_BYTES
}
