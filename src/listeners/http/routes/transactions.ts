// Listing, describing and aborting transactions.

import * as z from 'zod'
import { appendTo } from '../../../base/collections/maps.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { ApiTransaction, ApiTransactionDetails } from '../../../model/http-api.ts'
import type { TopicId } from '../../../model/ids.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import { checkTransactionalId, type TransactionSummary } from '../../../model/transaction/types.ts'
import { ifMissing } from '../group-lag.ts'
import { matching, PAGE, pageOf } from '../paging.ts'
import { type Call, jsonRoute, PLAIN, QUERY, type Route } from '../route.ts'
import { TRANSACTION, TRANSACTIONS } from '../schemas.ts'

function oldestFirst(a: TransactionSummary, b: TransactionSummary): number {
  return a.startedAtMs - b.startedAtMs || (a.transactionalId < b.transactionalId ? -1 : 1)
}

function summaryOf(summary: TransactionSummary, nowMs: number): ApiTransaction {
  const { transactionalId, phase, producerId, epoch, timeoutMs, startedAtMs } = summary
  const ageMs = startedAtMs < 0 ? 0 : Math.max(0, Math.floor(nowMs - startedAtMs))
  return { transactionalId, state: phase, producerId, epoch, timeoutMs, startedAtMs, ageMs }
}

async function describe({ api, context, ports, name }: Call): Promise<ApiTransactionDetails> {
  checkTransactionalId(name)
  const found = await api.transactions.describe(context, name)
  const byTopic = new Map<TopicId, number[]>()
  for (const { topicId, partition } of found.partitions) {
    appendTo(byTopic, topicId, partition)
  }
  const topics: ApiTransactionDetails['topics'][number][] = []
  for (const [topicId, partitions] of byTopic) {
    const topic = await api.topics.route(context, { topicId }).catch(ifMissing)
    if (topic === undefined) continue
    topics.push({
      topic: topic.name,
      tier: topic.policy.tier,
      partitions: partitions.sort((a, b) => a - b),
    })
  }
  topics.sort((a, b) => (a.topic < b.topic ? -1 : 1))
  return { ...summaryOf(found, ports.clock.wall()), topics }
}

async function abort({ api, context, name }: Call, startedAtMs: number | undefined): Promise<void> {
  checkTransactionalId(name)
  if (startedAtMs !== undefined) {
    const current = await api.transactions.describe(context, name)
    if (current.startedAtMs !== startedAtMs) {
      const message = `the transaction of '${name}' that began at ${startedAtMs} is no longer open, so nothing was aborted`
      throw new EastGuardError('INVALID_TRANSACTION_STATE', message)
    }
  }
  await api.transactions.abort(context, name)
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
      return { total, items: items.map((each) => summaryOf(each, nowMs)) }
    },
  ),
  jsonRoute(
    {
      id: 'describeTransaction',
      method: 'GET',
      path: '/v1/transactions/:name',
      summary: "Describe a transactional id's latest transaction and its partitions",
      cost: QUERY,
      response: TRANSACTION,
    },
    describe,
  ),
  jsonRoute(
    {
      id: 'abortTransaction',
      method: 'POST',
      path: '/v1/transactions/:name/abort',
      summary: "Abort a transactional id's open transaction",
      cost: PLAIN,
      body: z.strictObject({
        startedAtMs: z
          .int()
          .optional()
          .describe('Refuses if the open transaction began at another time.'),
      }),
      example: {},
      response: z.object({ aborted: z.string() }),
    },
    async (call, _query, { startedAtMs }) => {
      await abort(call, startedAtMs)
      return { aborted: call.name }
    },
  ),
]
