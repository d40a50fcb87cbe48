// Checks that replicas on disk hold byte-identical entries [I2], ignoring each envelope's high
// watermark. A sealed segment's replicas must be complete and match the digest in the metadata. An
// open segment's replicas may lag.
//
// Only changed files are reread, so the comparison is cheap enough to run after every fault.

import { createHash } from 'node:crypto'
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { inspectFile } from '../../../../src/app/offline/inspect.ts'
import { fileDisk } from '../../../../src/io/disk/file-disk.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  putEnvelope,
  type SegmentRef,
} from '../../../../src/model/segment/entry.ts'
import type { SegmentView, TopicView } from '../../../../src/model/topic/metadata.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { PackedDisk } from '../../../../src/storage/pack/packed-disk.ts'
import { isBad, readBlock } from '../../../../src/storage/segment/check.ts'
import { LogFile, OpenFiles } from '../../../../src/storage/segment/file.ts'
import {
  blockEnd,
  checksumSeed,
  decodeHeaderPage,
  HEADER_PAGE_BYTES,
} from '../../../../src/storage/segment/format.ts'
import { parseSegmentFile, rangeDir } from '../../../../src/storage/segment/paths.ts'

/** What a file of entries holds. */
interface Content {
  /** A fingerprint for each entry. */
  readonly entries: readonly string[]
  readonly fault: string | undefined
  /** The value from the file itself, loaded on first use. */
  digest?: string
}

/** One replica of a segment on a disk. */
interface Copy {
  readonly node: string
  readonly path: string
  readonly content: Content
}

/** Cached file contents by path, with a stamp that detects changes. */
export type Known = Map<string, { readonly stamp: string; readonly content: Content }>

export interface Compared {
  readonly segments: number
  readonly entries: number
  readonly violations: readonly string[]
}

/** `dirOf`: the data directory of a node, whose broker does not run. */
export async function compareCopies(
  topics: readonly TopicView[],
  dirOf: (node: string) => string | undefined,
  known: Known = new Map(),
): Promise<Compared> {
  const violations: string[] = []
  let [segments, entries] = [0, 0]
  for (const topic of topics) {
    for (const range of topic.ranges) {
      for (const segment of range.segments) {
        const what = `${topic.name} range ${range.range} segment ${segment.segment}`
        const key = { topicId: topic.topicId, range: range.range, segment: segment.segment }
        const dir = rangeDir(topic.name, key)
        const copies = await copiesOf(segment, dir, dirOf, known)
        violations.push(...judge(segment, copies).map((text) => `${what}: ${text}`))
        if (segment.state === 'sealed') {
          violations.push(
            ...(await judgeDigests(segment, copies)).map((text) => `${what}: ${text}`),
          )
        }
        segments++
        entries += Math.max(0, ...copies.map(({ content }) => content.entries.length))
      }
    }
  }
  return { segments, entries, violations }
}

async function copiesOf(
  segment: SegmentView,
  dir: string,
  dirOf: (node: string) => string | undefined,
  known: Known,
): Promise<readonly Copy[]> {
  const copies: Copy[] = []
  const nothing = (node: string, fault: string): void =>
    void copies.push({ node, path: '', content: { entries: [], fault } })
  for (const node of segment.replicas) {
    const dataDir = dirOf(node)
    if (dataDir === undefined) {
      nothing(node, 'nobody knows its data directory')
      continue
    }
    const path = await logFile(join(dataDir, dir), segment.segment)
    const content = path === undefined ? undefined : await contentOf(path, known)
    if (path !== undefined && content !== undefined) copies.push({ node, path, content })
    else {
      const file = `${dir}/${String(segment.segment).padStart(20, '0')}.log`
      const disk = await new PackedDisk(fileDisk(dataDir)).load(true)
      if (!disk.isPacked(file)) nothing(node, 'it has no file')
      else copies.push({ node, path: join(dataDir, file), content: await read(disk, file) })
    }
  }
  return copies
}

/** The path of a segment's entries below a range's directory. */
export async function logFile(dir: string, segment: number): Promise<string | undefined> {
  const files = await readdir(dir).catch(() => [])
  const file = files.find((name) => {
    const parsed = parseSegmentFile(name)
    return parsed?.segment === segment && parsed.extension === 'log'
  })
  return file === undefined ? undefined : join(dir, file)
}

/** Undefined: a broker that runs has taken it away. */
async function contentOf(path: string, known: Known): Promise<Content | undefined> {
  // Stat before reading, so that a concurrent change causes a reread.
  const found = await stat(path, { bigint: true }).catch(() => undefined)
  if (found === undefined) return undefined
  const stamp = `${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`
  const before = known.get(path)
  if (before?.stamp === stamp) return before.content
  const content = await read(fileDisk(dirname(path)), basename(path))
  known.set(path, { stamp, content })
  return content
}

async function read(disk: Disk, path: string): Promise<Content> {
  const file = new LogFile(new OpenFiles(disk), path, 'read')
  const entries: string[] = []
  try {
    const place = decodeHeaderPage(await file.read(0, HEADER_PAGE_BYTES))
    if (typeof place === 'string') return { entries, fault: place }
    const size = await file.size()
    for (let position = HEADER_PAGE_BYTES; position < size; ) {
      const block = await file.readBlockHeader(position, checksumSeed(place))
      if (block === undefined) return { entries, fault: `no block at byte ${position}` }
      const bytes = await file.read(position, block.headerBytes + block.bodyBytes)
      const found = readBlock(place, block, bytes)
      if (isBad(found)) return { entries, fault: `byte ${position + found.at}: ${found.reason}` }
      for (const entry of found) entries.push(fingerprint(place, entry))
      position = blockEnd(block)
    }
    return { entries, fault: undefined }
  } finally {
    await file.close()
  }
}

function fingerprint(place: SegmentRef, entry: Entry): string {
  const envelope = new Uint8Array(ENVELOPE_BYTES)
  putEnvelope(envelope, 0, place, { ...entry, highWatermark: 0 })
  return createHash('sha256').update(envelope).update(entry.batch).digest('base64')
}

function judge(segment: SegmentView, copies: readonly Copy[]): readonly string[] {
  const { state, endEntry } = segment
  const found: string[] = []
  const longest = copies.reduce((a, b) =>
    b.content.entries.length > a.content.entries.length ? b : a,
  )
  for (const { node, content } of copies) {
    const { entries, fault } = content
    const at = entries.findIndex((one, i) => one !== longest.content.entries[i])
    if (at >= 0) found.push(`entry ${at} of ${node} is another than that of ${longest.node}`)
    if (state === 'open') continue
    if (fault !== undefined && (endEntry ?? 0) > 0) found.push(`${node}: ${fault}`)
    if (entries.length !== endEntry) {
      found.push(`${node} has ${entries.length} entries of ${endEntry}`)
    }
  }
  return found
}

async function judgeDigests(
  { digest, endEntry }: SegmentView,
  copies: readonly Copy[],
): Promise<readonly string[]> {
  const found: string[] = []
  for (const { node, path, content } of copies) {
    // Copies with missing entries were already reported.
    if (content.entries.length !== endEntry || path === '') continue
    content.digest ??= await digestOf(path)
    const own = content.digest
    if (own !== digest) found.push(`${node} has the digest ${own}, the metadata says ${digest}`)
  }
  return found
}

async function digestOf(path: string): Promise<string> {
  const inspected = await inspectFile(path, true)
  return inspected.kind === 'segment' ? `${inspected.segment.digest}` : inspected.kind
}
