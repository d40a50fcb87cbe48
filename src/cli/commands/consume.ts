// The consume command. Bounded prefetch and back-pressure from standard output keep its memory use
// constant.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { printableJson } from '../../base/printable.ts'
import type {
  Client,
  ConsumeFrom,
  Consumer,
  ConsumerOptions,
  ConsumerRecord,
  OffsetAt,
} from '../../client/api.ts'
import type { GroupConsumer } from '../../client/group/api.ts'
import { MIB } from '../../model/policy.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { RawLines } from '../lines.ts'
import { type Json, jsonBytes, type Output, showBytes } from '../output.ts'
import { duration, wholeNumber } from './arguments.ts'
import { parseTimestamp } from './timestamp.ts'
import { unreadableHandler } from './unreadable.ts'
import { WaitNotice } from './wait-notice.ts'

interface ConsumeOptions {
  readonly group?: string
  readonly partition?: number
  readonly offset?: number
  readonly follow?: true
  readonly raw?: true
  readonly skipUnreadable?: true
  readonly timeoutMs?: number
}

export function addConsumeCommand(program: Command, context: () => CommandContext): void {
  program
    .command('consume')
    .description('read records')
    .argument('<topic>')
    .argument(
      '[from]',
      'earliest, latest or @TIMESTAMP (a date, @-1h, or ms since 1970)',
      'earliest',
    )
    .argument('[count]', 'stop after this many records, waiting if necessary', wholeNumber(1))
    .option('--group <G>', 'join this consumer group, resume at its offsets and commit')
    .option('--partition <P>', 'read this partition only', wholeNumber(0))
    .option('--offset <N>', 'begin at this offset (with --partition)', wholeNumber(0))
    .option('--follow', 'wait for further records at the end')
    .option('--skip-unreadable', 'report and skip undecodable batches and lost records')
    .option('--raw', 'write values only, each followed by a newline')
    .option('--timeout-ms <ms>', 'stop after this long without a record', duration)
    .addHelpText(
      'after',
      `
Without a count or --follow, consume stops at the end offsets as of its start. It fails if
--timeout-ms expires before the count is reached, or if a partition cannot be read to its end.
With --group, [from] applies only to partitions without a committed offset.
At the interactive prompt a count does not wait, unless latest, --follow or --timeout-ms is given.`,
    )
    .action(
      async (topic: string, from: string, count: number | undefined, options: ConsumeOptions) => {
        await consume(context(), topic, from, count, options)
      },
    )
}

/** How long to retry an unavailable partition without --follow. */
const UNAVAILABLE_MS = 10_000
/** Enough to keep standard output busy with little memory. */
const PREFETCH_BYTES: number = 4 * MIB

async function consume(
  context: CommandContext,
  topic: string,
  from: string,
  count: number | undefined,
  options: ConsumeOptions,
): Promise<void> {
  const { out, client, signal, call } = context
  const start = startOf(out, from, options)
  // Fail fast on an unreachable cluster or unknown topic; the consumer would keep retrying.
  const { timeoutMs = Infinity } = options
  await client.admin().describeTopic(topic, {
    ...call,
    timeoutMs: Math.min(call.timeoutMs ?? Infinity, timeoutMs),
  })
  const countWaits = !context.atPrompt || start === 'latest' || options.timeoutMs !== undefined
  const endless = options.follow === true || (count !== undefined && countWaits)
  const consumer = openConsumer(client, options, {
    topic,
    stopAtEnd: !endless,
    from: start,
    signal,
    ...(options.follow === true ? {} : { unavailableTimeoutMs: UNAVAILABLE_MS }),
    ...(options.timeoutMs === undefined ? {} : { idleTimeoutMs: options.timeoutMs }),
    onUnreadable: unreadableHandler(out, options.skipUnreadable === true),
    prefetchBytes: PREFETCH_BYTES,
  })
  await using _closing = consumer
  const progress = out.terminal || options.follow === true ? undefined : out.progress(0, 'records')
  const raw = options.raw === true ? new RawLines(out) : undefined
  let left = count ?? Number.POSITIVE_INFINITY
  let done = 0
  const notice = new WaitNotice(out, endless && options.follow !== true ? count : undefined)
  notice.schedule(done)
  try {
    for await (const batch of consumer.batches()) {
      notice.cancel()
      const records = batch.records.length > left ? batch.records.slice(0, left) : batch.records
      await writeRecords(out, records, raw)
      if (records.length === left) await commitLast(consumer, records)
      left -= records.length
      done += records.length
      progress?.update(done, '')
      if (left === 0) break
      notice.schedule(done)
    }
  } finally {
    notice.cancel()
    progress?.stop()
  }
  if (count === undefined || left === 0) return
  if (endless) {
    throw new EastGuardError(
      'TIMEOUT',
      `${done} of ${count} records were read from ${topic}; timed out after ${options.timeoutMs} ms without a record`,
    )
  }
  out.note(`reached the end after ${done} of ${count} records; --follow waits for more`)
}

function openConsumer(
  client: Client,
  { group, partition }: ConsumeOptions,
  options: ConsumerOptions,
): Consumer | GroupConsumer {
  if (group !== undefined)
    return client.consumer({ ...options, group, from: options.from as OffsetAt })
  return client.consumer(
    partition === undefined ? options : { ...options, partitions: [partition] },
  )
}

/** Leaving the loop does not finish the current batch, so commit the part that was written. */
async function commitLast(
  consumer: Consumer | GroupConsumer,
  records: readonly ConsumerRecord[],
): Promise<void> {
  const last = records.at(-1)
  if ('commit' in consumer && last !== undefined)
    await consumer.commit([{ ...last, offset: last.offset + 1 }])
}

function startOf(out: Output, from: string, options: ConsumeOptions): ConsumeFrom {
  if (options.group !== undefined && (options.partition ?? options.offset) !== undefined) {
    throw new UsageError(
      '--group cannot be combined with --partition or --offset; use reset-offsets to move a group',
    )
  }
  if (options.offset !== undefined) {
    if (options.partition === undefined) throw new UsageError('--offset needs --partition')
    return { offset: options.offset }
  }
  if (from === 'earliest' || from === 'latest') return from
  if (from.startsWith('@')) {
    const { timestampMs, warning } = parseTimestamp(from.slice(1), Date.now())
    if (warning !== undefined) out.warn(warning)
    return { timestampMs }
  }
  throw new UsageError(`'${from}' is not earliest, latest or @TIMESTAMP`)
}

async function writeRecords(
  out: Output,
  records: readonly ConsumerRecord[],
  raw: RawLines | undefined,
): Promise<void> {
  if (raw !== undefined) {
    for (const { value } of records) {
      const full = raw.line(value)
      if (full !== undefined) await full
    }
    await raw.flush()
    return
  }
  let text = ''
  for (const record of records) {
    text += out.json ? `${printableJson(recordJson(record))}\n` : `${recordLine(record)}\n`
  }
  await out.write(text)
}

function recordLine({ partition, offset, timestamp, key, value }: ConsumerRecord): string {
  // A producer can send a timestamp outside the range of Date.
  const date = new Date(timestamp)
  const time = Number.isNaN(date.getTime()) ? timestamp : date.toISOString()
  return `${partition}:${offset}  ${time}  ${showBytes(key)}  ${showBytes(value)}`
}

function recordJson(record: ConsumerRecord): Json {
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp_ms: record.timestamp,
    ...jsonBytes('key', record.key),
    ...jsonBytes('value', record.value),
    headers: record.headers.map(({ key, value }) => ({ key, ...jsonBytes('value', value) })),
  }
}
