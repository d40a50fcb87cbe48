// Open transactions.

import * as z from 'zod'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import type { TransactionSummary } from '../../../model/transaction/types.ts'
import { matching, PAGE, pageOf } from '../paging.ts'
import { jsonRoute, QUERY, type Route } from '../route.ts'
import { TRANSACTIONS } from '../schemas.ts'

function oldestFirst(a: TransactionSummary, b: TransactionSummary): number {
  return a.startedAtMs - b.startedAtMs || (a.transactionalId < b.transactionalId ? -1 : 1)
}

export const TRANSACTION_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listTransactions',
      method: 'GET',
      path: '/v1/transactions',
      summary: 'List the open transactions, oldest first',
      cost: QUERY,
      query: z.strictObject(PAGE),
      response: TRANSACTIONS,
    },
    async ({ api, context, ports }, { search, ...slice }) => {
      const lists = Array.from({ length: SYSTEM_PARTITIONS }, (_, logPartition) =>
        api.transactions.list(context, { logPartition, all: false }),
      )
      const open = (await Promise.all(lists)).flat().sort(oldestFirst)
      const { total, items } = pageOf(
        matching(open, (each) => each.transactionalId, search),
        slice,
      )
      const nowMs = ports.clock.wall()
      return {
        total,
        items: items.map(
          ({ transactionalId, phase, producerId, epoch, timeoutMs, startedAtMs }) => ({
            transactionalId,
            state: phase,
            producerId,
            epoch,
            timeoutMs,
            startedAtMs,
            ageMs: Math.max(0, Math.floor(nowMs - startedAtMs)),
          }),
        ),
      }
    },
  ),
]
