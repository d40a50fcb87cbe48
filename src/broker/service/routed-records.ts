// Adds remote reads and produce forwarding to the local RecordsApi, as each RequestContext asks.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { ID_BYTES } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { redirectIn, redirects } from '../../model/topic/redirect.ts'
import type { OffsetQuery, RecordsApi } from '../api/records.ts'
import { type RequestContext, requestContext } from '../api/request-context.ts'
import { toEastGuardError } from '../common/errors.ts'
import { Forwarder } from '../forwarding/forwarder.ts'
import { ProducerPool } from '../forwarding/producer-pool.ts'
import { serveRecords } from '../forwarding/record-handlers.ts'
import { findRemoteOffset } from '../forwarding/remote-offsets.ts'
import { RemoteTails } from '../forwarding/remote-tails.ts'
import { RoutedReader } from '../forwarding/routed-reader.ts'
import type { Router } from '../forwarding/router.ts'
import {
  FILE_READS_BYTES_MAX,
  FileReads,
  newReadAccount,
  type ReadAccount,
} from '../read/file-reads.ts'
import type { LocalPartitions } from './local-partitions.ts'

export function routedRecords(
  local: RecordsApi,
  partitions: LocalPartitions,
  router: Router,
): RecordsApi {
  serveRecords(router.calls, local, router.clock)
  const producers = new ProducerPool(() => local.allocateProducerId(requestContext()))
  const forwarder = new Forwarder(router, producers)
  return {
    ...local,
    ...routedReads(local, partitions, router),
    produce(context, request) {
      if (context.routing !== 'forward') return local.produce(context, request)
      const { topicIdBytes, topicIdAt, partition, sink, slot } = request
      const topicId = toHex(topicIdBytes.subarray(topicIdAt, topicIdAt + ID_BYTES)) as TopicId
      const ref = partitions.cursor(topicId, partition, 0, context.reads)
      if (ref instanceof EastGuardError) return sink.refused(slot, ref.code, ref.message)
      // `reads` identifies the connection even if the context was copied.
      forwarder.produce(context.reads, ref, request)
    },
  }
}

function routedReads(
  local: RecordsApi,
  partitions: LocalPartitions,
  router: Router,
): Pick<RecordsApi, 'openReader' | 'setReadsPaused' | 'findOffsets'> {
  const budget = new FileReads(FILE_READS_BYTES_MAX)
  const remote = { router, budget, tails: new RemoteTails(router) }
  const accounts = new WeakMap<ReadAccount, ReadAccount>()
  const accountOf = ({ reads }: RequestContext): ReadAccount => {
    const account = accounts.get(reads) ?? newReadAccount()
    accounts.set(reads, account)
    return account
  }
  return {
    openReader(context, position) {
      if (context.routing === undefined) return local.openReader(context, position)
      const { topicId, partition, offset } = position
      const cursor = partitions.cursor(topicId, partition, offset, context.reads)
      if (cursor instanceof EastGuardError) return cursor
      return new RoutedReader(remote, cursor, accountOf(context))
    },
    setReadsPaused(context, paused) {
      local.setReadsPaused(context, paused)
      if (context.routing !== undefined) budget.setPaused(accountOf(context), paused)
    },
    async findOffsets(context, queries) {
      const results = await local.findOffsets(context, queries)
      if (context.routing === undefined) return results
      return Promise.all(
        results.map(async (result, i) => {
          if (!(result instanceof EastGuardError && redirects(result.code))) return result
          const query = queries[i] as OffsetQuery
          const ref = partitions.cursor(query.topicId, query.partition, 0)
          if (ref instanceof EastGuardError) return ref
          const fromSegment = Math.max(query.fromSegment ?? 0, redirectIn(result).segment)
          return await findRemoteOffset(router, ref, { ...query, fromSegment }).catch(
            toEastGuardError,
          )
        }),
      )
    },
  }
}
