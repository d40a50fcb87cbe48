// The order of a search's results.

export interface Place {
  readonly timestamp: number
  readonly partition: number
  readonly offset: number
}

export type Compare = (a: Place, b: Place) => number

export const oldestFirst: Compare = (a, b) =>
  a.timestamp - b.timestamp || a.partition - b.partition || a.offset - b.offset

export const newestFirst: Compare = (a, b) => oldestFirst(b, a)
