import type { Rig } from './rig.ts'

interface Work {
  /** The part that is timed. */
  run(): Promise<unknown>
  /** Throws if the work was not done. */
  check?(): Promise<void>
}

/** Prepares the work on `count` units. */
export type Way = (rig: Rig, count: number) => Promise<Work>

export interface Feature {
  readonly unit: string
  /** The small and the large input. */
  readonly counts: readonly [number, number]
  /** By interface. The first is the reference for the others. */
  readonly ways: Readonly<Record<string, Way>>
}
