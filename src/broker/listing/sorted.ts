// Operations on lists in name order. Each does a bounded amount of work per event loop turn.

import { countWhere } from '../../base/collections/binary-search.ts'
import { nextTurn } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'

const STEPS_PER_TURN = 16_384
const RUN_ITEMS = 1024
/** About the comparisons per item in sorting a run. */
const RUN_STEPS_PER_ITEM = 10

interface Named {
  readonly name: string
}

/** Counts the steps of one task. */
export class Pacer {
  private readonly clock: Clock
  private steps = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Whether the task should `pause` after these steps. */
  isDue(steps: number = 1): boolean {
    this.steps += steps
    return this.steps >= STEPS_PER_TURN
  }

  pause(): Promise<void> {
    this.steps = 0
    return nextTurn(this.clock)
  }
}

/** Maps the items, and leaves out those that map to undefined. */
export async function select<T, R>(
  pacer: Pacer,
  items: readonly T[],
  map: (item: T) => R | undefined,
  stepsPerItem: number = 1,
): Promise<R[]> {
  const selected: R[] = []
  for (const item of items) {
    const result = map(item)
    if (result !== undefined) selected.push(result)
    if (pacer.isDue(stepsPerItem)) await pacer.pause()
  }
  return selected
}

export async function sortByName<T extends Named>(
  pacer: Pacer,
  items: readonly T[],
): Promise<readonly T[]> {
  const runs: T[][] = []
  for (let at = 0; at < items.length; at += RUN_ITEMS) {
    const run = items.slice(at, at + RUN_ITEMS).sort((a, b) => (a.name < b.name ? -1 : 1))
    runs.push(run)
    if (pacer.isDue(RUN_STEPS_PER_ITEM * run.length)) await pacer.pause()
  }
  return await mergeByName(pacer, runs)
}

export async function mergeByName<T extends Named>(
  pacer: Pacer,
  runs: readonly (readonly T[])[],
): Promise<readonly T[]> {
  if (runs.length <= 1) return runs[0] ?? []
  const half = runs.length >>> 1
  const left = await mergeByName(pacer, runs.slice(0, half))
  const right = await mergeByName(pacer, runs.slice(half))
  const merged: T[] = []
  let [i, j] = [0, 0]
  while (i < left.length && j < right.length) {
    const isLeft = (left[i] as T).name < (right[j] as T).name
    merged.push((isLeft ? left[i++] : right[j++]) as T)
    if (pacer.isDue()) await pacer.pause()
  }
  return merged.concat(left.slice(i), right.slice(j))
}

/** The index of the first item whose name sorts after `name`. */
export function indexAfter(sorted: readonly Named[], name: string): number {
  return countWhere(sorted.length, (i) => (sorted[i] as Named).name <= name)
}
