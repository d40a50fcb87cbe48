// The permissions for transactions. Everything that a producer does needs `produce` on its
// transactional id, besides the grants on the topics and groups that it uses.

import { hasCode } from '../../base/has-code.ts'
import { ADMINISTER } from '../../model/access/grants.ts'
import type { TransactionsApi } from '../api/transactions.ts'
import { audited, logged } from './change-rules.ts'
import { consuming } from './group-rules.ts'
import type { Permission } from './guard.ts'
import { protectsNames } from './producer-names.ts'
import {
  type AsyncCall,
  filtered,
  inOrder,
  onGroup,
  onTopic,
  onTransactionalId,
  type Rule,
  type Rules,
  requires,
} from './rule.ts'

function writing({ transactionalId }: { readonly transactionalId: string }): Permission {
  return onTransactionalId('produce', transactionalId)
}

/**
 * Deciding a transaction's outcome is a write to its topics. For a critical topic, that needs a grant
 * that names it, which a wildcard grant on transactional ids must not get around.
 */
function protectsCriticalTopics<Args extends unknown[], Result>(
  idOf: NoInfer<(args: Args) => string>,
): Rule<AsyncCall<Args, Result>> {
  return (call, guard, name) =>
    async (context, ...args) => {
      if (guard.isExempt(context)) return await call(context, ...args)
      const found = await guard.transactions
        .describe(context, idOf(args))
        .catch((error: unknown) => {
          if (hasCode(error, 'UNKNOWN_TRANSACTIONAL_ID')) return
          throw error
        })
      const topicIds = new Set(found?.partitions.map(({ topicId }) => topicId))
      const isCritical = await Promise.all(Array.from(topicIds, (id) => guard.isCritical(id)))
      const critical = [...topicIds].filter((_, i) => isCritical[i])
      const needs = critical.map((topicId) => onTopic('produce', { topicId }))
      return await requires<Args, Result>(() => needs)(call, guard, name)(context, ...args)
    }
}

export const TRANSACTION_RULES: Rules<TransactionsApi> = {
  findCoordinator: requires(([id]) => [onTransactionalId('describe', id)]),
  init: inOrder(
    requires(([request]) => [writing(request)]),
    protectsCriticalTopics(([{ transactionalId }]) => transactionalId),
  ),
  addPartitions: requires(([producer, partitions]) => [
    writing(producer),
    ...Array.from(new Set(partitions.map(({ topicId }) => topicId)), (topicId) =>
      onTopic('produce', { topicId }),
    ),
  ]),
  addGroup: requires(([producer, group]) => [writing(producer), onGroup('consume', group)]),
  commitOffsets: inOrder(
    requires(([producer, { group, offsets }]) => [writing(producer), ...consuming(group, offsets)]),
    protectsNames(([, { group, offsets }]) => ({ group, topics: offsets })),
  ),
  commitKafkaOffsets: inOrder(
    requires(([producer, { group, offsets }]) => [writing(producer), ...consuming(group, offsets)]),
    protectsNames(([, { group, offsets }]) => ({ group, topics: offsets })),
  ),
  end: inOrder(
    requires(([request]) => [writing(request)]),
    protectsCriticalTopics(([{ transactionalId }]) => transactionalId),
  ),
  describe: (call, guard, name) => async (context, id) => {
    const checked = requires<[string], Awaited<ReturnType<typeof call>>>(() => [
      onTransactionalId('describe', id),
    ])
    const found = await checked(call, guard, name)(context, id)
    await guard.loadTopics(
      context,
      found.partitions.map(({ topicId }) => onTopic('describe', { topicId })),
    )
    const partitions = found.partitions.filter(({ topicId }) =>
      guard.allows(context, onTopic('describe', { topicId })),
    )
    return { ...found, partitions }
  },
  list: filtered(({ transactionalId }) => onTransactionalId('describe', transactionalId)),
  listLocal: filtered(({ transactionalId }) => onTransactionalId('describe', transactionalId)),
  abort: inOrder(
    requires(([id]) => [onTransactionalId('produce', id)]),
    protectsCriticalTopics(([id]) => id),
    logged(([id]) => [onTransactionalId('produce', id)]),
  ),
  // The transaction may have been committed before its coordinator lost it.
  abortHanging: audited(([{ topicId }]) => [ADMINISTER, onTopic('delete', { topicId })]),
}
