// Places a topic's segments on a time axis and a partition axis, each from 0 to 1.

import type { ApiRange, ApiSegment } from '../../model/http-api.ts'

const SEGMENTS_MAX = 1000
/** All events lie before this point, so that each open segment is wide enough for its label. */
const HISTORY_END = 0.7
/** The picture has room for this many labels above each other, and grows if that is too few. */
const ROWS_MIN = 10

export interface Block {
  readonly range: ApiRange
  readonly segment: ApiSegment
  readonly left: number
  readonly right: number
}

interface Layout {
  /** Oldest first. */
  readonly blocks: readonly Block[]
  /** The number of older segments that are not drawn. */
  readonly omitted: number
  readonly ticks: readonly { readonly x: number; readonly atMs: number }[]
  readonly nowX: number
}

interface PartitionAxis {
  /** The picture's height, in labels. */
  readonly rows: number
  readonly yOf: (partition: number) => number
}

/** To scale, except that each active range has room for its label. */
export function partitionAxis(ranges: readonly ApiRange[], partitions: number): PartitionAxis {
  const tops = [0]
  const active = ranges.filter(({ state }) => state === 'active')
  for (const range of active.sort((a, b) => a.firstPartition - b.firstPartition)) {
    const size = range.endPartition - range.firstPartition
    const height = Math.max(1 / size, ROWS_MIN / partitions)
    for (let i = 0; i < size; i++) tops.push((tops.at(-1) as number) + height)
  }
  const rows = tops.at(-1) as number
  return { rows, yOf: (partition) => (tops[partition] ?? rows) / rows }
}

/** Unless `toScale`, events are evenly spaced, so that short segments stay visible. */
export function layOut(ranges: readonly ApiRange[], nowMs: number, toScale: boolean): Layout {
  const starts = new Map(ranges.map(({ range, segments }) => [range, segments[0]?.openedAtMs]))
  const all = ranges.flatMap((range) => {
    const sealedAtMs = Math.min(...range.children.map((child) => starts.get(child) ?? Infinity))
    return range.segments.map((segment, i) => ({
      range,
      segment,
      from: segment.openedAtMs,
      to: range.segments[i + 1]?.openedAtMs ?? sealedAtMs,
    }))
  })
  const shown = all
    .sort((a, b) => a.to - b.to || 0)
    .slice(-SEGMENTS_MAX)
    .sort((a, b) => a.from - b.from)
  const times = [...new Set(shown.flatMap(({ from, to }) => [from, to]))]
    .filter(Number.isFinite)
    .sort((a, b) => a - b)
  const [first = nowMs] = times
  // The browser's clock may be behind the brokers'.
  const span = Math.max(nowMs, (times.at(-1) ?? 0) + 1000) - first
  const steps = Math.max(times.length, (times.length - 1) / HISTORY_END)
  const xs = new Map(
    times.map((at, i) => [at, toScale ? (HISTORY_END * (at - first)) / span : i / steps]),
  )
  const nowX = toScale ? HISTORY_END : 1
  const ticks: { x: number; atMs: number }[] = []
  for (const [atMs, x] of xs)
    if (x < nowX - 0.15 && x - (ticks.at(-1)?.x ?? -1) > 0.16) ticks.push({ x, atMs })
  return {
    blocks: shown.map(({ range, segment, from, to }) => ({
      range,
      segment,
      left: xs.get(from) ?? 0,
      right: xs.get(to) ?? 1,
    })),
    omitted: all.length - shown.length,
    ticks,
    nowX,
  }
}
