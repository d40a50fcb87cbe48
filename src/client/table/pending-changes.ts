// The changes that a table has read but must not show yet. They are shown in units: a transaction, a
// plain record that follows a pending change of its key, or a load of the topic.
//
// A unit is complete once the table has all its records, which whole-transactions.ts finds out in
// numbered rounds. It is shown together with the units that changed one of its keys before it, because
// its values may build on theirs:
//
//   key a   T U        U is complete, but waits for T.
//   key b     U V      V waits for U, and so for T.
//   key c   W          W does not wait.
//
// Producers that overwrite each other's keys without a pause form an endless chain. A unit therefore
// does not wait for one that appeared long after it was complete; it supersedes that one's earlier
// changes of its keys instead.

import type { Buffer } from 'node:buffer'
import { assert } from '../../base/assert.ts'
import { appendTo } from '../../base/collections/maps.ts'
import { MIB } from '../../model/topic/policy.ts'

/** A transaction that another one builds on appears within one round of it. */
const CHAIN_ROUNDS_MAX = 4
const BYTES_MAX = 64 * MIB
const CHANGE_OVERHEAD_BYTES = 200

export interface Change {
  /** The key's bytes as Latin-1. */
  readonly key: string
  readonly value: Buffer | null
}

/** A batch of a committed transaction. */
export interface TransactionBatch {
  readonly producerId: number
  readonly epoch: number
  readonly partition: number
  readonly offset: number
  readonly endOffset: number
}

export interface Transaction {
  /** The latest one that has been read. The producer's earlier epochs belong to the unit too. */
  batch: TransactionBatch
  readonly unit: Unit
}

export interface Unit {
  readonly transactions: Transaction[]
  /** The first round that begins after it appeared. */
  readonly round: number
  /** Set by that round: by partition, how far the table must still read. */
  needs: ReadonlyMap<number, number> | undefined
  /** The first round that begins after it was complete. */
  completeAt: number | undefined
}

interface Entry extends Change {
  unit: Unit
}

export class PendingChanges {
  /** Both are in the order of arrival. */
  private readonly units = new Set<Unit>()
  private readonly entries = new Set<Entry>()
  private readonly byKey = new Map<string, Entry[]>()
  /** By producer id, in epoch order: the transactions that may still get batches. */
  private readonly open = new Map<number, Transaction[]>()
  private nextRound = 0
  private bytes = 0

  get isEmpty(): boolean {
    return this.units.size === 0
  }

  get isFull(): boolean {
    return this.bytes > BYTES_MAX
  }

  keys(): Iterable<string> {
    return this.byKey.keys()
  }

  hasKey(key: string): boolean {
    return this.byKey.has(key)
  }

  hasUnit(unit: Unit): boolean {
    return this.units.has(unit)
  }

  /** Returns a unit that takes over all that is pending. */
  beginLoad(): Unit {
    const transactions = [...this.open.values()].flat()
    this.units.clear()
    this.open.clear()
    const load = this.newUnit()
    for (const { batch } of transactions) this.addToLoad(load, batch)
    for (const entry of this.entries) entry.unit = load
    return load
  }

  addToLoad(load: Unit, batch: TransactionBatch): void {
    const [known] = this.open.get(batch.producerId) ?? []
    if (known === undefined) this.addTransaction(load, batch)
    else if (batch.epoch >= known.batch.epoch) known.batch = batch
  }

  unitOf(batch: TransactionBatch): Unit {
    const known = this.open.get(batch.producerId)?.find((each) => batch.epoch <= each.batch.epoch)
    if (known === undefined) return this.addTransaction(this.newUnit(), batch)
    if (batch.epoch === known.batch.epoch) known.batch = batch
    return known.unit
  }

  /** Without a unit, the change is a plain record that follows a pending change of its key. */
  add({ key, value }: Change, unit: Unit = this.newUnit()): void {
    assert(unit.completeAt === undefined, 'a complete unit gets no further change')
    const entry = { key, value, unit }
    this.entries.add(entry)
    appendTo(this.byKey, key, entry)
    this.bytes += bytesOf(entry)
  }

  /** The units whose `needs` the round must set. */
  beginRound(): Unit[] {
    const units = [...this.units].filter(({ needs }) => needs === undefined)
    if (units.length > 0) this.nextRound++
    return units
  }

  /** By partition, how far the table must read to complete the units that have had their round. */
  neededEnds(): Map<number, number> {
    const ends = new Map<number, number>()
    for (const { needs = [] } of this.units)
      for (const [partition, end] of needs)
        ends.set(partition, Math.max(end, ends.get(partition) ?? 0))
    return ends
  }

  /** Removes the changes that can be shown together, and returns them in their order of arrival. */
  take(hasRead: (partition: number, end: number) => boolean): Change[] {
    if (!this.complete(hasRead)) return []
    const shown = this.showable()
    const taken: Entry[] = []
    for (const entry of this.entries) if (shown.has(entry.unit)) taken.push(entry)
    for (const key of new Set(taken.map((entry) => entry.key))) {
      const entries = this.byKey.get(key) ?? []
      const count = entries.findLastIndex(({ unit }) => shown.has(unit)) + 1
      for (const entry of entries.splice(0, count)) {
        this.entries.delete(entry)
        this.bytes -= bytesOf(entry)
      }
      if (entries.length === 0) this.byKey.delete(key)
    }
    for (const unit of shown) this.units.delete(unit)
    assert(!this.isEmpty || this.bytes === 0, 'every pending change belongs to a pending unit')
    return taken
  }

  /** Returns whether any unit has become complete. */
  private complete(hasRead: (partition: number, end: number) => boolean): boolean {
    let hasChanged = false
    for (const unit of this.units) {
      const { needs, completeAt, transactions } = unit
      if (needs === undefined || completeAt !== undefined) continue
      if (![...needs].every(([partition, end]) => hasRead(partition, end))) continue
      unit.completeAt = this.nextRound
      hasChanged = true
      for (const { batch } of transactions) {
        const others = this.open.get(batch.producerId)?.filter((each) => each.unit !== unit) ?? []
        if (others.length === 0) this.open.delete(batch.producerId)
        else this.open.set(batch.producerId, others)
      }
    }
    return hasChanged
  }

  private showable(): Set<Unit> {
    const [later, earlier] = [new Map<Unit, Unit[]>(), new Map<Unit, Unit[]>()]
    for (const entries of this.byKey.values()) {
      for (const [i, { unit }] of entries.entries()) {
        const previous = entries[i - 1]?.unit ?? unit
        if (previous === unit) continue
        appendTo(later, previous, unit)
        appendTo(earlier, unit, previous)
      }
    }
    // The units are in the order of their rounds, so each one is reached first by its oldest obstacle.
    const reached = new Set<Unit>()
    const free = new Set(this.units)
    for (const obstacle of this.units) {
      if (obstacle.completeAt !== undefined) continue
      free.delete(obstacle)
      for (const unit of walk([obstacle], later, reached))
        if (obstacle.round <= (unit.completeAt ?? Infinity) + CHAIN_ROUNDS_MAX) free.delete(unit)
    }
    const all = walk(free, earlier, new Set())
    return new Set(all.filter(({ completeAt }) => completeAt !== undefined))
  }

  private newUnit(): Unit {
    const unit = {
      transactions: [],
      round: this.nextRound,
      needs: undefined,
      completeAt: undefined,
    }
    this.units.add(unit)
    return unit
  }

  private addTransaction(unit: Unit, batch: TransactionBatch): Unit {
    const transaction = { batch, unit }
    unit.transactions.push(transaction)
    appendTo(this.open, batch.producerId, transaction)
    return unit
  }
}

/** The units that can be reached from `starts` and are not in `seen`, to which they are added. */
function walk(starts: Iterable<Unit>, edges: ReadonlyMap<Unit, Unit[]>, seen: Set<Unit>): Unit[] {
  const found: Unit[] = []
  const visit = (unit: Unit): void => {
    if (!seen.has(unit)) found.push(unit)
    seen.add(unit)
  }
  for (const unit of starts) visit(unit)
  for (const unit of found) for (const next of edges.get(unit) ?? []) visit(next)
  return found
}

function bytesOf({ key, value }: Change): number {
  return CHANGE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}
