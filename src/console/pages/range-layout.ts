// Places a topic's segments on a time axis from 0 to 1.

import type { ApiRange, ApiSegment } from '../../model/http-api.ts'

const SEGMENTS_MAX = 1000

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
  const xs = new Map(times.map((at, i) => [at, toScale ? (at - first) / span : i / times.length]))
  const ticks: { x: number; atMs: number }[] = []
  for (const [atMs, x] of xs)
    if (x < 0.85 && x - (ticks.at(-1)?.x ?? -1) > 0.16) ticks.push({ x, atMs })
  return {
    blocks: shown.map(({ range, segment, from, to }) => ({
      range,
      segment,
      left: xs.get(from) ?? 0,
      right: xs.get(to) ?? 1,
    })),
    omitted: all.length - shown.length,
    ticks,
  }
}
