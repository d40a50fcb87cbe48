// The cancel-schedules command: cancels scheduled records by their ids, by a prefix, or all.

import type { Command } from 'commander'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Producer } from '../../client/api.ts'
import type { CancelOutcome } from '../../client/producer/schedule-api.ts'
import { cancelHeaders } from '../../model/schedule/options.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Json, plural } from '../output.ts'
import { PUBLISH_TIMEOUT_MS } from '../timings.ts'
import { checkCanAsk, propose } from './consent.ts'
import { countsText } from './list-schedules.ts'

const CANCELS_IN_FLIGHT = 1000

interface Options {
  readonly prefix?: string
  readonly all?: true
  readonly yes?: true
}

export function addCancelSchedulesCommand(program: Command, context: () => CommandContext): void {
  program
    .command('cancel-schedules')
    .description('cancel scheduled records')
    .argument('<topic>')
    .argument('[ids...]', 'their schedule ids, as list-schedules shows them')
    .option('--prefix <text>', 'cancel all whose id starts with this text')
    .option('--all', 'cancel all, including the recurring schedules')
    .option('--yes', 'skip the confirmation prompt of --prefix and --all')
    .addHelpText(
      'after',
      `
With ids, it prints each outcome: cancelled, too-late or unknown. It fails unless all are cancelled.`,
    )
    .action(async (topic: string, ids: string[], options: Options) => {
      const { prefix, all } = options
      if ([ids[0], prefix, all].filter((each) => each !== undefined).length !== 1)
        throw new UsageError(`cancel-schedules ${topic}: give either ids, --prefix or --all`)
      if (prefix === '') throw new UsageError('--prefix is empty; --all cancels all records')
      if (ids.length > 0) await cancelIds(context(), topic, ids)
      else await cancelMatches(context(), topic, options)
    })
}

/** Sends cancellations, and counts their outcomes. */
class Canceller implements AsyncDisposable {
  readonly counts: Record<CancelOutcome, number> = { cancelled: 0, 'too-late': 0, unknown: 0 }
  private readonly context: CommandContext
  private readonly topic: string
  private readonly producer: Producer

  constructor(context: CommandContext, topic: string) {
    this.context = context
    this.topic = topic
    this.producer = context.client.producer({ acks: 'all', deliveryTimeoutMs: PUBLISH_TIMEOUT_MS })
  }

  get text(): string {
    const { cancelled, 'too-late': late, unknown } = this.counts
    return `${cancelled} cancelled, ${late} too late, ${unknown} unknown`
  }

  get json(): Record<string, Json> {
    const { cancelled, 'too-late': late, unknown } = this.counts
    return { topic: this.topic, cancelled, too_late: late, unknown }
  }

  async cancel(ids: readonly string[]): Promise<CancelOutcome[]> {
    const { signal, out } = this.context
    const calls = ids.map(async (id) => {
      const outcome = await this.producer.cancel(this.topic, id, { signal })
      this.counts[outcome]++
      return outcome
    })
    await Promise.allSettled(calls)
    return await Promise.all(calls).catch((error: unknown) => {
      out.note(`before the failure: ${this.text}`)
      if (!(error instanceof EastGuardError) || error.detail['maybeStored'] !== true) throw error
      const hint = 'more records may be cancelled; it is safe to repeat the command'
      throw new EastGuardError(error.code, error.message, { cause: error, hint })
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.producer.close()
  }
}

async function cancelIds(context: CommandContext, topic: string, typed: string[]): Promise<void> {
  const { out, client, call } = context
  const ids = [...new Set(typed)]
  try {
    for (const id of ids) cancelHeaders(id)
  } catch (error) {
    throw new UsageError(messageOf(error))
  }
  // Fail fast on an unreachable cluster or unknown topic; the producer would keep retrying.
  await client.admin().describeTopic(topic, call)
  await using canceller = new Canceller(context, topic)
  const outcomes = await canceller.cancel(ids)
  const results = ids.map((id, i) => ({ schedule_id: id, outcome: outcomes[i] as CancelOutcome }))
  if (out.json) await out.document({ ...canceller.json, results })
  else for (const each of results) await out.line(`${each.outcome} ${each.schedule_id}`)
  if (canceller.counts.cancelled < ids.length)
    throw new Error(`not every record was cancelled: ${canceller.text}`)
}

async function cancelMatches(
  context: CommandContext,
  topic: string,
  flags: Options,
): Promise<void> {
  const { out, client, call } = context
  const { prefix: idPrefix = '', yes } = flags
  checkCanAsk(context, flags, `cancel-schedules ${topic}`)
  const { total, what } = await countMatches(context, topic, idPrefix)
  await using canceller = new Canceller(context, topic)
  if (total > 0) {
    await propose(context, {
      consequences: [`${topic} has ${what}`, 'a cancellation cannot be undone'],
      asks: yes !== true,
      question: `cancel ${total === 1 ? 'it' : `all ${total}`}?`,
      declined: 'nothing was cancelled',
    })
    const progress = out.progress(total, 'records')
    const ids: string[] = []
    let done = 0
    try {
      for await (const { scheduleId } of client
        .admin()
        .listSchedules(topic, { ...call, idPrefix })) {
        if (ids.push(scheduleId) < CANCELS_IN_FLIGHT) continue
        done += (await canceller.cancel(ids.splice(0))).length
        progress.update(done, canceller.text)
      }
      await canceller.cancel(ids)
    } finally {
      progress.stop()
    }
  }
  if (out.json) await out.document(canceller.json)
  else await out.line(total > 0 ? canceller.text : `${topic} has ${what}`)
}

async function countMatches(
  { client, call }: CommandContext,
  topic: string,
  idPrefix: string,
): Promise<{ total: number; what: string }> {
  if (idPrefix === '') {
    // The record shows that the caller may list them, so that no question precedes a refusal.
    const summary = await client.admin().describeSchedules(topic, { ...call, upcoming: 1 })
    return { total: summary.waiting + summary.recurring, what: countsText(summary) }
  }
  let total = 0
  for await (const _record of client.admin().listSchedules(topic, { ...call, idPrefix })) total++
  return { total, what: `${plural(total, 'scheduled record')} whose id starts with '${idPrefix}'` }
}
