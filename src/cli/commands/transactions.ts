// The commands that list and abort transactions.

import type { Command } from 'commander'
import type { TransactionInfo } from '../../client/admin/transactions-api.ts'
import { isOpen } from '../../model/transaction/types.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { showDuration } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { requireConsent } from './consent.ts'
import { report } from './users.ts'

interface AbortOptions {
  readonly topic?: string
  readonly partition?: number
  readonly yes?: true
}

export function addTransactionCommands(program: Command, context: () => CommandContext): void {
  program
    .command('list-transactions')
    .description('list the open transactions')
    .option('--all', 'list the transactional ids without an open transaction too')
    .action((options: { readonly all?: true }) => list(context(), options.all === true))
  program
    .command('abort-transaction')
    .description('abort an open transaction, so that readers can continue')
    .argument('[id]', 'a transactional id from list-transactions')
    .option('--topic <topic>', 'instead of an id, for a transaction that no coordinator knows')
    .option('--partition <P>', 'the partition of --topic in which it hangs', wholeNumber(0))
    .option('--yes', 'skip the confirmation prompt')
    .action((id: string | undefined, options: AbortOptions) => abort(context(), id, options))
}

async function list({ out, client, call }: CommandContext, all: boolean): Promise<void> {
  const found = await client.admin().listTransactions({ ...call, all })
  const nowMs = Date.now()
  if (out.json) {
    const transactions = found.map((each) => ({
      transactional_id: each.transactionalId,
      state: each.state,
      producer_id: each.producerId,
      epoch: each.epoch,
      started_at_ms: each.startedAtMs,
      age_ms: ageOf(each, nowMs),
      timeout_ms: each.timeoutMs,
    }))
    return await out.document({ transactions })
  }
  if (found.length === 0)
    return out.note(
      `there are no ${all ? 'transactional ids' : 'open transactions'} that you may describe`,
    )
  await out.table(
    ['id', 'state', 'producer id', 'epoch', 'age', 'time-out'],
    found.map((each) => {
      const ageMs = ageOf(each, nowMs)
      const age = ageMs === null ? '-' : `${Math.floor(ageMs / 1000)} s`
      const { transactionalId, state, producerId, epoch, timeoutMs } = each
      return [transactionalId, state, producerId, epoch, age, showDuration(timeoutMs)]
    }),
  )
}

/** Null unless the transaction is open. This machine's clock may be behind the cluster's. */
function ageOf({ state, startedAtMs }: TransactionInfo, nowMs: number): number | null {
  return startedAtMs === null || !isOpen(state) ? null : Math.max(0, nowMs - startedAtMs)
}

async function abort(
  context: CommandContext,
  id: string | undefined,
  options: AbortOptions,
): Promise<void> {
  const { out, client, call } = context
  const { topic, partition } = options
  if (id !== undefined && topic === undefined && partition === undefined) {
    await requireConsent(
      context,
      options,
      `abort the transaction of ${id} and discard its records?`,
    )
    await client.admin().abortTransaction(id, call)
    return await report(out, { aborted: id }, `aborted the transaction of ${id}`)
  }
  if (id !== undefined || topic === undefined || partition === undefined)
    throw new UsageError('give either a transactional id, or both --topic and --partition')
  await requireConsent(
    context,
    options,
    `discard the records of the oldest open transaction in partition ${partition} of ${topic}, which other partitions may have committed?`,
  )
  const { firstOffset } = await client.admin().abortHangingTransaction(topic, partition, call)
  await report(
    out,
    { topic, partition, first_offset: firstOffset },
    `aborted the transaction that began at offset ${firstOffset} in partition ${partition} of ${topic}`,
  )
}
