// Remembers in which blocks of offsets a search has seen matches, and the first and last of each in
// the order of the results.

import { groupBy } from '../../base/collections/maps.ts'
import type { OffsetSpan } from '../last-records.ts'
import type { Compare, Place } from './place.ts'

/** By partition. */
export type Spans = ReadonlyMap<number, OffsetSpan>

export interface Round {
  /** Together they hold every remaining match up to `last`. */
  readonly reads: readonly Spans[]
  readonly last: Place
}

type Movable = { -readonly [Field in keyof Place]: Place[Field] }

interface Block {
  readonly partition: number
  readonly from: number
  to: number
  bytes: number
  readonly first: Movable
  readonly last: Movable
}

const BLOCKS_PER_ROUND = 128
/** Blocks double in size after this many, so that the index stays small. */
const BLOCKS_PER_SIZE = 10_000

export class MatchIndex {
  private readonly compare: Compare
  private readonly roundBytes: number
  private blocks: Block[] = []
  private readonly open = new Map<number, Block>()
  private added = 0
  private blockBytes = 0

  constructor(compare: Compare, roundBytes: number) {
    this.compare = compare
    this.roundBytes = roundBytes
  }

  /** Call it in offset order for each partition. */
  add(place: Place, bytes: number): void {
    const { partition, offset, timestamp } = place
    const block = this.open.get(partition)
    if (block === undefined || block.bytes >= this.blockBytes) {
      const first = { timestamp, partition, offset }
      const next = {
        partition,
        from: block?.to ?? offset,
        to: offset + 1,
        bytes,
        first,
        last: { ...first },
      }
      this.open.set(partition, next)
      this.blocks.push(next)
      const doublings = Math.floor(this.added++ / BLOCKS_PER_SIZE)
      this.blockBytes = (this.roundBytes / BLOCKS_PER_ROUND) * 2 ** doublings
      return
    }
    block.to = offset + 1
    block.bytes += bytes
    if (this.compare(place, block.last) > 0) moveTo(block.last, place)
    else if (this.compare(place, block.first) < 0) moveTo(block.first, place)
  }

  /** A block must not reach into another read, because other blocks lie between the two. */
  endRead(): void {
    this.open.clear()
  }

  /** Removes the blocks that hold the next matches after `after`. Reading them adds what is left of them. */
  takeRound(after: Place | undefined): Round | undefined {
    const { compare } = this
    const left = this.blocks.filter(({ last }) => after === undefined || compare(last, after) > 0)
    left.sort((a, b) => compare(a.last, b.last))
    let bytes = 0
    const last = (left.find((block) => (bytes += block.bytes) >= this.roundBytes) ?? left.at(-1))
      ?.last
    if (last === undefined) return undefined
    const isNeeded = ({ first }: Block): boolean => compare(first, last) <= 0
    this.blocks = left.filter((block) => !isNeeded(block))
    this.added = 0
    return { reads: readsOf(left.filter(isNeeded)), last }
  }
}

function moveTo(target: Movable, { timestamp, offset }: Place): void {
  target.timestamp = timestamp
  target.offset = offset
}

/** A read has one span of each partition, which joins neighbouring blocks. */
function readsOf(blocks: readonly Block[]): Spans[] {
  const reads: Map<number, OffsetSpan>[] = []
  for (const [partition, own] of groupBy(blocks, (block) => block.partition)) {
    const spans: { from: number; to: number }[] = []
    for (const { from, to } of own.sort((a, b) => a.from - b.from)) {
      const last = spans.at(-1)
      if (last?.to === from) last.to = to
      else spans.push({ from, to })
    }
    for (const [i, span] of spans.entries()) (reads[i] ??= new Map()).set(partition, span)
  }
  return reads
}
