// The pages that start brokers of their own.

import { testPages } from './run-pages.ts'
import { SEPARATE_PAGES } from './special-cases.ts'

for (const { page, before } of SEPARATE_PAGES) testPages(page, [page], before)
