// Implements the transaction calls of Admin.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { checkTransactionalId } from '../../model/transaction/types.ts'
import * as wire from '../../wire/native/transactions.ts'
import type { Cluster } from '../network/cluster.ts'
import { invalidArgument, topicArgument, wholeArgument } from '../validation/arguments.ts'
import type { TransactionInfo } from './transactions-api.ts'

export async function listTransactions(
  cluster: Cluster,
  all: boolean,
  deadline: Deadline,
): Promise<readonly TransactionInfo[]> {
  const found: TransactionInfo[] = []
  // One at a time, because each response can take megabytes of the broker's memory.
  for (let logPartition = 0; logPartition < SYSTEM_PARTITIONS; logPartition++) {
    const request = { logPartition, all }
    const page = await cluster.call(
      'listing transactions',
      wire.listTransactions,
      request,
      deadline,
    )
    for (const { phase, startedAtMs, ...rest } of page.transactions)
      found.push({ ...rest, state: phase, startedAtMs: startedAtMs < 0 ? null : startedAtMs })
  }
  return found.sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1))
}

export async function abortTransaction(
  cluster: Cluster,
  transactionalId: unknown,
  deadline: Deadline,
): Promise<void> {
  if (typeof transactionalId !== 'string')
    throw invalidArgument('the transactional id', transactionalId, 'a string is needed')
  checkTransactionalId(transactionalId)
  const what = `aborting the transaction of '${transactionalId}'`
  await cluster.checkSeeds(what, deadline)
  await cluster.call(what, wire.abortTransaction, { transactionalId }, deadline)
}

export async function abortHangingTransaction(
  cluster: Cluster,
  target: { readonly topic: unknown; readonly partition: unknown },
  deadline: Deadline,
): Promise<{ readonly firstOffset: number }> {
  const topic = topicArgument(target.topic)
  const partition = wholeArgument('partition', target.partition)
  const what = `aborting the hanging transaction in partition ${partition} of '${topic}'`
  await cluster.checkSeeds(what, deadline)
  const { topicId, policy } = (await cluster.freshRoute(topic, deadline)).view
  if (partition >= policy.partitions) {
    const message = `${what}: the topic has partitions 0 to ${policy.partitions - 1}`
    throw new EastGuardError('UNKNOWN_PARTITION', message)
  }
  return await cluster.call(what, wire.abortHangingTransaction, { topicId, partition }, deadline)
}
