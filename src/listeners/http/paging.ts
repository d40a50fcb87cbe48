// Search and paging for lists.

import * as z from 'zod'
import type { ApiList } from '../../model/http-api.ts'
import { wholeNumber } from './route.ts'

interface PageQuery {
  readonly search: string
  readonly skip: number
  readonly limit: number
}

export const PAGE_QUERY: z.ZodType<PageQuery> = z.strictObject({
  search: z.string().default('').describe('Part of the name, in any case.'),
  skip: wholeNumber(0).default(0),
  limit: wholeNumber(1, 1000).default(100),
})

export function pageOf<T>(
  all: readonly T[],
  nameOf: (item: T) => string,
  { search, skip, limit }: PageQuery,
): ApiList<T> {
  const needle = search.toLowerCase()
  const matches =
    needle === '' ? all : all.filter((item) => nameOf(item).toLowerCase().includes(needle))
  return { total: matches.length, items: matches.slice(skip, skip + limit) }
}
