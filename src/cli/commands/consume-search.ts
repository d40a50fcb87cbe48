// `consume --key`, `--start` and `--end`: a search of all partitions, in the order of time.

import { Buffer } from 'node:buffer'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { ConsumerOptions, ConsumerRecord } from '../../client/api.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'
import { parseUnambiguousTime } from './timestamp.ts'

export interface SearchFlags {
  readonly key?: string
  readonly keyBase64?: Uint8Array
  readonly start?: string
  readonly end?: string
}

interface ReadFlags extends SearchFlags {
  readonly partition?: number
  readonly count?: number
  readonly until?: string
  readonly follow?: true
  readonly last?: number
}

export function addSearchFlags(command: Command): void {
  const others = ['group', 'follow', 'last', 'offset']
  command
    .addOption(
      new Option('-k, --key <text>', 'only records with exactly this key')
        .argParser(once)
        .conflicts('group'),
    )
    .addOption(
      new Option('--key-base64 <bytes>', 'the same for a key that is not text')
        .argParser(base64)
        .conflicts(['group', 'key']),
    )
    .addOption(new Option('--start <time>', 'only records from this time on').conflicts(others))
    .addOption(
      new Option('--end <time>', 'only records before this time').conflicts([...others, 'until']),
    )
}

function once(text: string, earlier: unknown): string {
  if (earlier === undefined) return text
  throw new InvalidArgumentError('a search takes only one key.')
}

function base64(text: string, earlier: unknown): Uint8Array {
  once(text, earlier)
  if (/^[\w+/-]*={0,2}$/.test(text)) return Buffer.from(text, 'base64')
  throw new InvalidArgumentError('write the key in base64, as --json prints it.')
}

export function keyOf({ key, keyBase64 }: SearchFlags): Uint8Array | undefined {
  return key === undefined ? keyBase64 : Buffer.from(key)
}

/** A read that waits for records, or begins at an offset, only filters by its key. */
export function isSearch(flags: ReadFlags, { from }: ConsumerOptions): boolean {
  if ((flags.start ?? flags.end) !== undefined) return true
  const isByTime = from === 'earliest' || (typeof from === 'object' && 'timestampMs' in from)
  return keyOf(flags) !== undefined && isByTime && (flags.follow ?? flags.last) === undefined
}

export async function search(
  { client, out }: CommandContext,
  reading: ConsumerOptions,
  flags: ReadFlags,
  write: (records: readonly ConsumerRecord[]) => Promise<void>,
): Promise<void> {
  const { from, stopAtEnd: _stops, prefetchBytes: _bytes, idleTimeoutMs, ...shared } = reading
  if (idleTimeoutMs !== undefined)
    throw new UsageError('--timeout-ms does not apply to a search, which ends by itself')
  if (from === 'latest' || (flags.start !== undefined && from !== 'earliest'))
    throw new UsageError('give the start of a search once, as in --start -1h')
  const timeOf = (text: string | undefined): number | undefined =>
    text === undefined ? undefined : parseUnambiguousTime(text.replace(/^@/, ''), Date.now(), out)
  const progress = out.progress(0, 'records searched')
  let totals = { scanned: 0, matched: 0 }
  const found = client.search({
    ...shared,
    ...(flags.partition !== undefined && { partitions: [flags.partition] }),
    key: keyOf(flags),
    start:
      typeof from === 'object' && 'timestampMs' in from ? from.timestampMs : timeOf(flags.start),
    end: timeOf(flags.end ?? flags.until),
    limit: flags.count,
    onProgress(now) {
      if (now.scanned > totals.scanned) progress.update(now.scanned, `${now.matched} found`)
      totals = now
    },
  })
  try {
    for await (const records of found.batches()) {
      progress.stop()
      await write(records)
    }
  } finally {
    progress.stop()
  }
  const { scanned, matched } = totals
  if (matched === 0) out.note(`no match among ${plural(scanned, 'record')}`)
  else if (matched > (flags.count ?? Infinity))
    out.note(`these are the first of ${matched} matches`)
}
