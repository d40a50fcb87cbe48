// The consume command. Bounded prefetch and back-pressure from standard output keep its memory use
// constant.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { printable, printableJson } from '../../base/printable.ts'
import type { Decoded, KeyAndValue } from '../../base/schema-frame.ts'
import type {
  Client,
  ConsumeFrom,
  Consumer,
  ConsumerOptions,
  ConsumerRecord,
  IsolationLevel,
  OffsetAt,
  UnreadableRecords,
} from '../../client/api.ts'
import type { GroupConsumer } from '../../client/group/api.ts'
import { ISOLATION_LEVELS } from '../../client/offsets/isolation.ts'
import { selectorOf } from '../../model/search/filter.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { RawLines } from '../lines.ts'
import { type Json, type Output, showBytes, withBytes } from '../output.ts'
import { CONSUME_UNAVAILABLE_MS } from '../timings.ts'
import { duration, wholeNumber } from './arguments.ts'
import {
  addSchemaFlags,
  decodedMembers,
  failureNotes,
  RecordDecoder,
  type RecordWriter,
  type SchemaOptions,
  withJson,
} from './consume-schemas.ts'
import { addSearchFlags, isSearch, keyOf, type SearchFlags, search } from './consume-search.ts'
import { resolveWindow, type WindowOptions } from './consume-window.ts'
import { compileFormat, showHeaders, showTime } from './record-format.ts'
import { parseTimestamp } from './timestamp.ts'
import { WaitNotice } from './wait-notice.ts'

interface ConsumeOptions extends WindowOptions, SchemaOptions, SearchFlags {
  readonly group?: string
  readonly format?: string
  readonly headers?: true
  readonly offset?: number | string
  readonly count?: number
  readonly exit?: true
  readonly follow?: true
  readonly raw?: true
  readonly skipUnreadable?: true
  readonly timeoutMs?: number
  readonly isolation?: IsolationLevel
  readonly onOpenTransaction?: 'wait' | 'stop'
  readonly openTransactionTimeoutMs?: number
}

const OFFSETS = 'an offset (with --partition), start, end, -N for --last N, or @TIMESTAMP'

export function addConsumeCommand(program: Command, context: () => CommandContext): void {
  const command = program
    .command('consume')
    .description('read records')
    .argument('<topic>')
    .argument(
      '[from]',
      'earliest, latest or @TIMESTAMP (a date, @-1h, or ms since 1970)',
      'earliest',
    )
    .argument('[count]', 'stop after this many records, waiting if necessary', wholeNumber(1))
    .option('-g, --group <G>', 'join this consumer group, resume at its offsets and commit')
    .option('-p, --partition <P>', 'read this partition only', wholeNumber(0))
    .option('-o, --offset <N>', `begin at ${OFFSETS}`, offsetArgument)
    .option('-n, --count <N>', 'the same as [count]', wholeNumber(1))
    .addOption(new Option('-e, --exit', 'stop at the end, even with a count').conflicts('follow'))
    .addOption(
      new Option('--last <N>', 'begin N records before the end of each partition')
        .argParser(wholeNumber(1))
        .conflicts(['group', 'offset']),
    )
    .addOption(
      new Option('--until <@TIMESTAMP>', 'stop before this time').conflicts(['group', 'follow']),
    )
    .addOption(
      new Option('-f, --format <text>', "print records as in '%t %p %o %T %k %s %h\\n'").conflicts(
        'raw',
      ),
    )
    .addOption(new Option('--headers', 'show headers too').conflicts(['raw', 'format']))
    .option('--follow', 'wait for further records at the end')
    .option('--skip-unreadable', 'report and skip undecodable batches and lost records')
    .option('--raw', 'write values only, each followed by a newline')
    .option('--timeout-ms <ms>', 'stop after this long without a record', duration)
    .addOption(
      new Option(
        '--isolation <level>',
        'read-uncommitted also shows open and aborted transactions',
      ).choices(ISOLATION_LEVELS),
    )
    .addOption(
      new Option(
        '--on-open-transaction <action>',
        'wait for its end (default), or stop before it',
      ).choices(['wait', 'stop']),
    )
    .option(
      '--open-transaction-timeout-ms <ms>',
      'fail after waiting this long (default 2m)',
      duration,
    )
    .addHelpText(
      'after',
      `
Without a count or --follow, consume stops at the end offsets as of its start, or at later
ones if compaction replaces unread records meanwhile. It waits for open transactions that
hold back records before those offsets. It fails if --timeout-ms
expires before the count is reached, or if a partition cannot be read to its end.
--key, --start and --end search all partitions, and print the matches in the order of time.
With --follow, --last or an offset, --key only filters the read.
With --group, [from] applies only to partitions without a committed offset.
At the interactive prompt a count does not wait, unless latest, --follow or --timeout-ms is given.`,
    )
    .action(
      async (topic: string, from: string, count: number | undefined, options: ConsumeOptions) => {
        if (count !== undefined && (options.count ?? count) !== count) {
          throw new UsageError(`the count is given as both ${count} and ${options.count}`)
        }
        const counted = count === undefined ? options : { ...options, count }
        await consume(context(), topic, withOffsetWord(from, counted)).catch(throwWithFlags)
      },
    )
  addSearchFlags(command)
  addSchemaFlags(command)
}

/** Enough to keep standard output busy with little memory. */
const PREFETCH_BYTES: number = 4 * MIB

async function consume(
  context: CommandContext,
  topic: string,
  { from, options }: Start,
): Promise<void> {
  const { count } = options
  const { out, client, signal, call } = context
  const start = startOf(out, from, options)
  const write = recordWriter(out, options, () => partitions)
  using decoder = RecordDecoder.open(options, out)
  // Fail fast on an unreachable cluster or unknown topic; the consumer would keep retrying.
  const { timeoutMs = Infinity } = options
  const { policy } = await client.admin().describeTopic(topic, {
    ...call,
    timeoutMs: Math.min(call.timeoutMs ?? Infinity, timeoutMs),
  })
  const partitions: number = policy.partitions
  const countWaits = !context.atPrompt || start === 'latest' || options.timeoutMs !== undefined
  const stops = options.until !== undefined || options.exit === true
  const endless = options.follow === true || (count !== undefined && countWaits && !stops)
  const { isolation, onOpenTransaction, openTransactionTimeoutMs } = options
  const reading: ConsumerOptions = {
    topic,
    stopAtEnd: !endless,
    from: start,
    signal,
    ...(isolation && { isolation }),
    ...(onOpenTransaction && { onOpenTransaction }),
    ...(openTransactionTimeoutMs === undefined ? {} : { openTransactionTimeoutMs }),
    ...(options.follow === true ? {} : { unavailableTimeoutMs: CONSUME_UNAVAILABLE_MS }),
    ...(options.timeoutMs === undefined ? {} : { idleTimeoutMs: options.timeoutMs }),
    onUnreadable: unreadableHandler(out, options),
    prefetchBytes: PREFETCH_BYTES,
  }
  const print = async (records: readonly ConsumerRecord[]): Promise<void> =>
    await (decoder === undefined ? write(records) : decoder.write(records, write, signal))
  if (isSearch(options, reading)) return await search(context, reading, options, print)
  const key = keyOf(options)
  const window = await resolveWindow(context, reading, options)
  const consumer = openConsumer(client, options, { ...reading, ...window })
  await using _closing = consumer
  const progress = out.terminal || options.follow === true ? undefined : out.progress(0, 'records')
  let left = count ?? Number.POSITIVE_INFINITY
  let done = 0
  const notice = new WaitNotice(out, endless && options.follow !== true ? count : undefined)
  notice.schedule(done)
  try {
    for await (const batch of consumer.batches()) {
      notice.cancel()
      const records = (key ? batch.records.filter(selectorOf({ key })) : batch.records).slice(
        0,
        left,
      )
      await print(records)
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
  if (left === 0 || count === undefined) return
  if (endless) {
    throw new EastGuardError(
      'TIMEOUT',
      `${done} of ${count} records were read from ${topic}; timed out after ${options.timeoutMs} ms without a record`,
    )
  }
  out.note(`reached the end after ${done} of ${count} records; --follow waits for more`)
}

/** Replaces the SDK's options in an error with the command's flags. */
function throwWithFlags(error: unknown): never {
  if (!(error instanceof EastGuardError)) throw error
  const { code, message, detail, retriable } = error
  if (detail['openTransaction'] === true) {
    const hint =
      'list-transactions shows it; wait longer with --open-transaction-timeout-ms, or read up to it with --on-open-transaction stop'
    throw new EastGuardError(code, message, { hint, detail, retriable })
  }
  if (detail['compacted'] !== true) throw error
  throw new EastGuardError(
    code,
    `${String(detail['topic'])} was compacted during the read, so keys that were overwritten after --until may be missing`,
    {
      hint: 'read without --until to get every key, or raise min_compaction_lag_ms to keep older values',
    },
  )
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

interface Start {
  readonly from: string
  readonly options: ConsumeOptions
}

/** An offset, or another start position as kcat and rpk write it. */
function offsetArgument(text: string): number | string {
  if (/^\d+$/.test(text)) return wholeNumber(0)(text)
  if (/^(beginning|start|earliest|oldest)$/i.test(text)) return 'earliest'
  if (/^(end|latest|newest)$/i.test(text)) return 'latest'
  if (/^(-[1-9]\d{0,14}$|s?@)/.test(text)) return text.replace(/^s/, '')
  if (text === 'stored') throw new InvalidArgumentError('--group resumes at the stored offsets.')
  if (text.startsWith('e@')) throw new InvalidArgumentError('--until @TIME stops at a time.')
  throw new InvalidArgumentError(`write ${OFFSETS}.`)
}

/** Replaces an --offset that is not a number with the [from] or --last that it stands for. */
function withOffsetWord(from: string, given: ConsumeOptions): Start {
  const { offset, ...options } = given
  if (typeof offset !== 'string') return { from, options: given }
  if (from !== 'earliest' && from !== offset) {
    throw new UsageError(`the start is given as both '${from}' and '${offset}'`)
  }
  if (offset.startsWith('-')) {
    if (options.group !== undefined)
      throw new UsageError(`--offset ${offset} cannot be combined with --group`)
    return { from, options: { ...options, last: -Number(offset) } }
  }
  // Starting at the end is of use only to wait there.
  const follows =
    offset === 'latest' && (options.count ?? options.until ?? options.exit) === undefined
  return { from: offset, options: follows ? { ...options, follow: true } : options }
}

function startOf(out: Output, from: string, options: ConsumeOptions): ConsumeFrom {
  if (options.group !== undefined && (options.partition ?? options.offset) !== undefined) {
    throw new UsageError(
      '--group cannot be combined with --partition or --offset; use reset-offsets to move a group',
    )
  }
  if (options.last !== undefined && from !== 'earliest') {
    throw new UsageError(`--last cannot be combined with the start position '${from}'`)
  }
  if (typeof options.offset === 'number') {
    if (options.partition === undefined) throw new UsageError('--offset needs --partition')
    return { offset: options.offset }
  }
  if (from === 'earliest' || from === 'latest') return from
  if (from.startsWith('@')) {
    const { timestampMs, warning } = parseTimestamp(from.slice(1), Date.now())
    if (warning !== undefined) out.warn(warning)
    return { timestampMs }
  }
  const advice = /^\d+$/.test(from)
    ? `; use -n ${from} for a count, or -p P -o ${from} for an offset`
    : ''
  throw new UsageError(`'${from}' is not earliest, latest or @TIMESTAMP${advice}`)
}

/** The writer resolves only when the records are written, because a group then commits them. */
function recordWriter(
  out: Output,
  options: ConsumeOptions,
  partitions: () => number,
): RecordWriter {
  if (options.format !== undefined) {
    if (out.json) throw new UsageError('--format cannot be combined with --json')
    const format = compileFormat(options.format, out.terminal)
    return (records, decoded) =>
      out.written(format(records.map((record, i) => withJson(record, decoded?.[i]))))
  }
  if (options.raw === true) {
    const raw = new RawLines(out)
    return async (records, decoded) => {
      for (let i = 0; i < records.length; i++) {
        const full = raw.line(withJson(records[i] as ConsumerRecord, decoded?.[i]).value)
        if (full !== undefined) await full
      }
      await raw.flush()
    }
  }
  const line = (record: ConsumerRecord, decoded: KeyAndValue<Decoded> | undefined): string => {
    if (out.json) {
      const fields = recordJson(record)
      // Partitions may be added during the read.
      fields['partition_count'] = Math.max(partitions(), record.partition + 1)
      const json = printableJson(fields)
      return decoded === undefined ? json : `${json.slice(0, -1)}${decodedMembers(decoded)}}`
    }
    const notes = decoded === undefined ? [] : failureNotes(decoded)
    const text = recordLine(withJson(record, decoded), options)
    return notes.length === 0 ? text : `${text}  (${printable(notes.join('; '))})`
  }
  return (records, decoded) =>
    out.written(records.map((record, i) => `${line(record, decoded?.[i])}\n`).join(''))
}

function recordLine(record: ConsumerRecord, { headers }: ConsumeOptions): string {
  const { partition, offset, key, value } = record
  const line = `${partition}:${offset}  ${showTime(record)}  ${showBytes(key)}  ${showBytes(value)}`
  return headers ? `${line}  ${showHeaders(record) || '-'}` : line
}

export function recordJson(record: ConsumerRecord): Record<string, Json> {
  const { topic, partition, offset, timestamp } = record
  const fields: Record<string, Json> = { topic, partition, offset, timestamp_ms: timestamp }
  withBytes(fields, 'key', record.key)
  withBytes(fields, 'value', record.value)
  fields['headers'] = record.headers.map(({ key, value }) => withBytes({ key }, 'value', value))
  return fields
}

/** Reports skipped records on standard error or, without the flag, fails and names it. */
function unreadableHandler(
  out: Output,
  { skipUnreadable, isolation, group }: ConsumeOptions,
): (records: UnreadableRecords) => void {
  return ({ topic, partition, offset, nextOffset, error }) => {
    const { code, message, detail } = error
    if (skipUnreadable !== true) {
      const mayLackOutcomes = code === 'RECORDS_LOST' && isolation !== 'read-uncommitted'
      const first = mayLackOutcomes ? 'try --isolation read-uncommitted; otherwise ' : ''
      const start = `, or continue with --partition ${partition} --offset ${nextOffset}`
      const hint = `${first}add --skip-unreadable${group === undefined ? start : ''}`
      throw new EastGuardError(code, message, { cause: error, detail, hint })
    }
    const skipped = { code, message, topic, partition, offset, next_offset: nextOffset }
    out.error(out.json ? JSON.stringify({ skipped }) : `${code}: skipped ${message}`)
  }
}
