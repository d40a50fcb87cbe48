// What the peer comparison needs from each system.

import type { Servers } from './servers.ts'

export const WORKLOADS = ['tiny', 'bulk', 'consume', 'platform', 'idle'] as const
export type Workload = (typeof WORKLOADS)[number]

/** One cluster of one system, and the workloads to run on it. */
export interface Run {
  /** `name` or `name:variant`. */
  readonly system: string
  readonly workloads: readonly Workload[]
  readonly nodes: number
  readonly seconds: number
  /** Multiplies every warm-up time. */
  readonly warmup: number
  readonly dir: string
}

export type Figures = Readonly<Record<string, number>>

export interface Report {
  readonly workload: Workload | 'start'
  readonly figures: Figures
}

export interface System {
  /** Multiplies the warm-up times, for a system that needs longer. */
  readonly warmup?: number
  create(topic: string, partitions: number): Promise<unknown>
  send(topic: string, key: string | undefined, value: Buffer): Promise<unknown>
  /** Reads the first `count` records of a topic with one partition. */
  consume(topic: string, count: number): Promise<void>
  /** Resolves when the new cluster has finished its background set-up. */
  settle?(): Promise<unknown>
  /** Cumulative counts, reported after each workload. */
  counts?(): Figures
}

export type StartSystem = (
  servers: Servers,
  nodes: number,
  variant: string | undefined,
) => Promise<System>

/** On two cores, the JVM and V8 both need about two minutes of the platform workload. */
export const JIT_WARMUP = 14
