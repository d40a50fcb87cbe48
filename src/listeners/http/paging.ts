// Search, order and paging for lists.

import * as z from 'zod'
import type { ApiList } from '../../model/http-api.ts'
import { wholeNumber } from './validation.ts'

interface Slice {
  readonly skip: number
  readonly limit: number
}

export const SLICE: { readonly [Key in keyof Slice]: z.ZodType<number> } = {
  skip: wholeNumber(0).default(0),
  limit: wholeNumber(1, 1000).default(100),
}

export const PAGE: typeof SLICE & { readonly search: z.ZodType<string> } = {
  search: z.string().default('').describe('Part of the name, in any case.'),
  ...SLICE,
}

export function matching<T>(
  all: readonly T[],
  nameOf: (item: T) => string,
  search: string,
): readonly T[] {
  const needle = search.toLowerCase()
  return needle === '' ? all : all.filter((item) => nameOf(item).toLowerCase().includes(needle))
}

export type SortKey = string | number | null

export const ORDER: z.ZodType<'asc' | 'desc'> = z.enum(['asc', 'desc']).default('asc')

/** The indexes of the keys in their order. Equal keys keep theirs, and null comes last. */
export function ranking(keys: readonly SortKey[], order: 'asc' | 'desc'): number[] {
  const sign = order === 'asc' ? 1 : -1
  return [...keys.keys()].sort((i, j) => {
    const a = keys[i] ?? null
    const b = keys[j] ?? null
    if (a === b) return 0
    if (a === null || b === null) return a === null ? 1 : -1
    return a < b ? -sign : sign
  })
}

export function pageOf<T>(all: readonly T[], { skip, limit }: Slice): ApiList<T> {
  return { total: all.length, items: all.slice(skip, skip + limit) }
}
