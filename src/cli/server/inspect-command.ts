// `eastguard inspect`: verifies a segment, pack, WAL or staging log file and summarises its contents.

import type { Command } from 'commander'
import { inspectFile } from '../../app/offline/inspect.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Output, plural, showBytesCount } from '../output.ts'

type Inspected = Awaited<ReturnType<typeof inspectFile>>
type Log = Extract<Inspected, { kind: 'log' }>['log']
type Segment = Extract<Inspected, { kind: 'segment' }>['segment']
type Packed = Extract<Inspected, { kind: 'pack' }>['segments']
type Staged = Extract<Inspected, { kind: 'staged' }>['staged']

const BLOCKS_SHOWN = 20

export function addInspectCommand(program: Command, output: () => Output): void {
  program
    .command('inspect')
    .description('check a segment, pack, WAL or staging log file and show what it holds')
    .argument('<file>')
    .option('--digest', 'print the SHA-256 of the entries, for comparing replicas')
    .action(async (path: string, options: { readonly digest?: true }) => {
      const found = await inspectFile(path, options.digest === true)
      if (found.kind === 'unreadable') {
        throw new EastGuardError('DAMAGED', `${path}: ${found.fault}`, {
          hint: 'expected a segment file (.log) from topics/, or a log file (.wal) from wal/ or journal/',
        })
      }
      if (found.kind === 'log') {
        await showLog(output(), path, found.log)
        return
      }
      if (found.kind === 'pack') return await showPack(output(), path, found.segments)
      if (found.kind === 'staged') return await showStaged(output(), path, found.staged)
      await showSegment(output(), path, found.segment)
      if (found.segment.fault !== undefined) throw damaged(path, found.segment.fault)
    })
}

function damaged(path: string, fault: string): EastGuardError {
  return new EastGuardError('DAMAGED', `${path}: ${fault}`, {
    hint: 'a segment that is still written may end in an unfinished block; anything else is damage',
  })
}

async function showSegment(out: Output, path: string, segment: Segment): Promise<void> {
  if (out.json) {
    await out.document({
      file: path,
      kind: 'segment',
      topic_id: segment.topicId,
      range: segment.range,
      segment: segment.segment,
      file_bytes: segment.fileBytes,
      blocks: segment.blocks.length,
      entries: segment.entries,
      records: segment.records,
      lost_offsets: segment.lostOffsets,
      entry_bytes: segment.entryBytes,
      valid: segment.fault === undefined,
      fault: segment.fault ?? null,
      digest: segment.digest ?? null,
    })
    return
  }
  await out.line(`segment ${segment.segment} of range ${segment.range}, topic ${segment.topicId}`)
  await out.line(
    `${plural(segment.entries, 'entry', 'entries')}, ${plural(segment.records, 'record')}, ${showBytesCount(segment.entryBytes)} in ${plural(segment.blocks.length, 'block')}; file ${showBytesCount(segment.fileBytes)}`,
  )
  if (segment.lostOffsets > 0) {
    await out.line(`${plural(segment.lostOffsets, 'offset')} accepted as lost`)
  }
  if (segment.digest !== undefined) await out.line(`digest sha256 ${segment.digest}`)
  const rows = segment.blocks
    .slice(0, BLOCKS_SHOWN)
    .map((b) => [b.position, b.bytes, b.firstEntry, b.entries, b.partitions])
  if (rows.length > 0) {
    await out.table(['position', 'bytes', 'first entry', 'entries', 'partitions'], rows)
  }
  if (segment.blocks.length > BLOCKS_SHOWN) {
    await out.line(`and ${plural(segment.blocks.length - BLOCKS_SHOWN, 'block')} more`)
  }
}

async function showPack(out: Output, path: string, segments: Packed): Promise<void> {
  if (out.json) {
    const listed = segments.map(({ file, entries, fault }) => ({
      file,
      entries,
      fault: fault ?? null,
    }))
    await out.document({ file: path, kind: 'pack', segments: listed })
  } else {
    await out.line(`pack with ${plural(segments.length, 'segment')}`)
    const rows = segments.map(({ file, entries, fault }) => [file, entries, fault ?? ''])
    await out.table(['segment file', 'entries', 'fault'], rows)
  }
  const { length } = segments.filter(({ fault }) => fault !== undefined)
  if (length === 0) return
  throw new EastGuardError('DAMAGED', `${path}: damage in ${plural(length, 'segment')}`, {
    hint: 'with other replicas, run eg-cli scrub; otherwise see eastguard repair',
  })
}

async function showLog(out: Output, path: string, log: Log): Promise<void> {
  const records = log.runs.reduce((sum, run) => sum + run.endLsn - run.firstLsn, 0)
  if (out.json) {
    await out.document({
      file: path,
      kind: 'log',
      node_id: log.nodeId,
      boot_count: log.bootCount,
      generation: log.generation,
      sequence: log.sequence,
      file_bytes: log.fileBytes,
      groups: log.groups,
      records,
      runs: log.runs.map(({ position, firstLsn, endLsn }) => ({
        position,
        first_lsn: firstLsn,
        end_lsn: endLsn,
      })),
    })
    return
  }
  await out.line(
    `log file ${log.sequence}, generation ${log.generation}, of node ${log.nodeId}, boot ${log.bootCount}`,
  )
  await out.line(
    `${plural(records, 'record')} in ${plural(log.groups, 'group')}; file ${showBytesCount(log.fileBytes)}`,
  )
  await out.table(
    ['position', 'first LSN', 'end LSN'],
    log.runs.map(({ position, firstLsn, endLsn }) => [position, firstLsn, endLsn]),
  )
  if (log.runs.length > 1) {
    await out.line(
      'the data between these runs is unreadable: a torn final write, or corruption. Broker recovery uses all log files to decide which.',
    )
  }
}

async function showStaged(out: Output, path: string, staged: Staged): Promise<void> {
  const { fileBytes, records, invalid } = staged
  const states = records.filter(({ kind }) => kind === 'state').length
  const tails = records.length - states
  if (out.json) {
    await out.document({
      file: path,
      kind: 'staged',
      file_bytes: fileBytes,
      states,
      tails,
      invalid,
    })
  } else {
    const counts = `${plural(states, 'range state')}, ${plural(tails, 'tail')}`
    await out.line(`staging log with ${counts}; file ${showBytesCount(fileBytes)}`)
  }
  const [first] = invalid
  if (first === undefined) return
  const message = `${path}: ${plural(first.bytes, 'byte')} at byte ${first.position} hold no valid record`
  throw new EastGuardError('DAMAGED', message, {
    hint: "an interrupted write is harmless; 'eastguard repair' reports whether a range state is lost",
  })
}
