// Search and paging for lists.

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

export function pageOf<T>(all: readonly T[], { skip, limit }: Slice): ApiList<T> {
  return { total: all.length, items: all.slice(skip, skip + limit) }
}
