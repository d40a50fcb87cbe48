// Repair of a damaged data directory reports the exact loss and changes nothing until it is
// accepted. All other records are then served correctly and no offset is reused, even after a crash
// during the repair.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { OFFSET_GAP } from '../../../src/model/segment/lost.ts'
import { DiskError } from '../../../src/ports/disk.ts'
import { type BrokerSetup, type Cluster, type Settings } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import { type DiskImage, type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import type { DataDirScan } from '../../../src/storage/repair/scan-data-dir.ts'
import {
  type Expected,
  expectedOf,
  fill,
  makeTopic,
  plainBatch,
  produce,
  type ReadBatch,
  readAll,
} from '../../support/broker/batches.ts'
import { repair, startOn, TINY_FILES } from '../../support/broker/lone-broker.ts'
import { SOAK, seedCount } from '../../support/seed-count.ts'
import { simulate } from '../../support/simulate.ts'
import { untilCrash } from '../../support/storage/until-crash.ts'

const ALL: boolean = process.env['EASTGUARD_FLIP_ALL'] === '1'
const STRIDE = SOAK ? 1500 : 6000
const CRASH_STRIDE = 23

interface Written {
  readonly setup: BrokerSetup
  readonly image: DiskImage
  readonly truth: readonly Expected[]
}

/** Sealed segments, an open one that is in its file in part, and one that only the WAL has. */
async function written(cluster: Cluster, settings: Settings = {}): Promise<Written> {
  const sim = simDisk()
  const setup = { settings }
  const first = await startOn(cluster, sim, setup)
  const rolled = await makeTopic(first, 'rolled', { partitions: 2, segmentEntries: 8 })
  await fill(first, rolled, 2, 20)
  await first.stop()
  const running = await startOn(cluster, sim, setup)
  const young = await makeTopic(running, 'young', { partitions: 1 })
  await fill(running, rolled, 2, 3)
  await running.internals.parts.store.flush()
  await fill(running, young, 1, 4)
  await fill(running, rolled, 2, 2)
  await cluster.sleep(25)
  const truth = [
    await expectedOf(running, 'rolled', rolled, 2),
    await expectedOf(running, 'young', young, 1),
  ]
  return { setup, image: sim.snapshot(), truth }
}

/** Continues reading after each gap. */
async function readOver(
  running: Machine,
  topicId: TopicId,
  partition: number,
): Promise<{ batches: ReadBatch[]; lost: Set<number>; end: number }> {
  const batches: ReadBatch[] = []
  const lost = new Set<number>()
  for (let offset = 0; ; ) {
    const read = await readAll(running, topicId, partition, offset)
    batches.push(...read.batches)
    if (read.error === undefined) return { batches, lost, end: read.end }
    assert.equal(read.error.code, 'RECORDS_LOST', read.error.message)
    const last = read.batches.at(-1)
    const from = last === undefined ? offset : last.offset + last.records
    offset = Number(read.error.detail['nextOffset'])
    assert.ok(offset > from, 'reading goes on behind the hole')
    // After a loss of unknown size, the last hole stands for offsets that may have been used.
    for (let o = from; o < from + ((offset - from) % OFFSET_GAP); o++) lost.add(o)
  }
}

/** What the report says is lost of a partition. */
function toldOf(survey: DataDirScan, topicId: TopicId, partition: number): Set<number> {
  const told = new Set<number>()
  for (const { facts, offsets } of survey.losses) {
    if (facts?.key.topicId !== topicId) continue
    for (const { partition: p, from, end } of offsets) {
      for (let o = from; p === partition && o < end; o++) told.add(o)
    }
  }
  return told
}

/** True when the report says that the end of the topic's open segment is not known. */
function endUnknown(survey: DataDirScan, topicId: TopicId): boolean {
  const unknown = survey.losses.filter(
    ({ entries, file }) => entries === undefined && !file.endsWith('.state'),
  )
  return unknown.some(({ facts }) => facts === undefined || facts.key.topicId === topicId)
}

/** The repaired directory serves exactly the records not reported as lost, and accepts new ones. */
async function check(
  cluster: Cluster,
  written: Written,
  survey: DataDirScan,
  disk: SimDisk,
  at: string,
): Promise<void> {
  const running = await startOn(cluster, disk, written.setup)
  for (const { topicId, name, batches, ends } of written.truth) {
    for (const [p, expected] of batches.entries()) {
      const note = `${at}, ${name} ${p}`
      const read = await readOver(running, topicId, p)
      const told = toldOf(survey, topicId, p)
      assert.deepEqual(
        [...read.lost],
        [...told].sort((a, b) => a - b),
        `${note}: lost as told`,
      )
      const there = expected.filter(({ offset }) => !told.has(offset))
      if (endUnknown(survey, topicId)) {
        assert.deepEqual(read.batches, there.slice(0, read.batches.length), note)
        assert.ok(read.end >= (ends[p] ?? 0), `${note}: no offset is used twice`)
      } else {
        assert.deepEqual(read.batches, there, note)
        assert.equal(read.end, ends[p], `${note}: offsets go on where they ended`)
      }
      const more = plainBatch(80, 2, 5000, 99)
      assert.equal(await produce(running, topicId, p, more), read.end, note)
      assert.equal((await readOver(running, topicId, p)).batches.length, read.batches.length + 1)
    }
  }
  await running.stop()
}

async function judge(
  cluster: Cluster,
  written: Written,
  path: string,
  byte: number,
): Promise<string> {
  const at = `bit ${byte % 8} of byte ${byte} in ${path}`
  const sim = simDisk({ image: written.image })
  sim.flipBit(path, byte, byte % 8)
  const before = contentOf(sim)
  let survey: DataDirScan
  try {
    survey = await repair(cluster, sim, false)
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw new Error(at, { cause: error })
    assert.ok(/^(node\.json|journal)/.test(path), `${at}: ${error.message}`)
    return 'refused'
  }
  assert.deepEqual(contentOf(sim), before, `${at}: a look changes nothing`)
  // As often as not the broker has started on the damage before the operator comes.
  if (byte % 2 === 0 && path !== 'damaged') {
    const started = await startOn(cluster, sim, written.setup)
    await started.stop()
    survey = await repair(cluster, sim, false)
  }
  await repair(cluster, sim, true)
  const after = await repair(cluster, sim, false)
  assert.deepEqual(after.losses, [], `${at}: nothing is left to repair`)
  await check(cluster, written, survey, sim, at)
  return survey.losses.length === 0 ? 'right' : 'repaired'
}

function contentOf(sim: SimDisk): unknown {
  return sim.paths().map((path) => [path, Buffer.from(sim.bytesOf(path)).toString('base64')])
}

test('after any bit flip, repair reports the exact loss, the rest is served and writes continue [long]', (t) =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    const whole = simDisk({ image: all.image })
    const outcomes = new Map<string, number>()
    let skip = 0
    for (const path of whole.paths()) {
      const bytes = whole.bytesOf(path)
      for (let byte = 0; byte < bytes.length; byte++) {
        skip += bytes[byte] === 0 && bytes[byte + 16] === 0 ? 1 : 24
        if (!ALL && skip < STRIDE) continue
        skip = 0
        const said = `${path.replace(/\d{6,}|[0-9a-f]{32}/g, '*')} ${await judge(cluster, all, path, byte)}`
        outcomes.set(said, (outcomes.get(said) ?? 0) + 1)
      }
    }
    for (const [said, times] of outcomes) t.diagnostic(`${times} x ${said}`)
  }))

test('after many bit flips in segments and the WAL, repair reports every loss and no wrong record is served', () =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    for (let seed = 1; seed <= (ALL ? 1000 : seedCount(25, 5)); seed++) {
      const chance = prng(seed)
      const sim = simDisk({ image: all.image })
      const paths = sim.paths().filter((path) => /^topics.*(log|index)$|^wal/.test(path))
      for (let flips = 1 + chance.below(8); flips > 0; flips--) {
        const path = paths[chance.below(paths.length)] as string
        const bytes = sim.bytesOf(path)
        let byte = chance.below(bytes.length)
        while (bytes[byte] === 0 && chance.below(50) > 0) byte = chance.below(bytes.length)
        sim.flipBit(path, byte, chance.below(8))
      }
      if (chance.below(2) === 0) await (await startOn(cluster, sim)).stop()
      const survey = await repair(cluster, sim, true)
      await check(cluster, all, survey, sim, `seed ${seed}`)
    }
  }))

test('repair reports no loss for a damaged file that was restored, and its records are served again', () =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    const sim = simDisk({ image: all.image })
    // With its index the block would be found all the same.
    await sim.mount().remove(sim.paths().find((path) => /rolled.*2\.index$/.test(path)) ?? '')
    flipIn(sim, /rolled.*2\.log$/, 4096 + 30)
    const marked = await startOn(cluster, sim)
    await marked.stop()
    flipIn(sim, /rolled.*2\.log$/, 4096 + 30)
    const still = await startOn(cluster, sim)
    assert.equal((await readAll(still, all.truth[0]?.topicId as TopicId, 0)).error?.code, 'DAMAGED')
    await still.stop()
    const { losses, findings } = await repair(cluster, sim, true)
    assert.deepEqual(losses, [])
    assert.equal(findings.length, 1)
    await check(cluster, all, { losses, findings, notices: [], states: [] }, sim, 'put back')
  }))

test('a missing or truncated sealed segment file is detected at startup, and repair reports the exact loss', () =>
  simulate(TINY_FILES, async (cluster) => {
    for (const length of [undefined, 4096]) {
      const all = await written(cluster)
      const sim = simDisk({ image: all.image })
      const disk = sim.mount()
      for (const path of sim.paths().filter((each) => /rolled.*2\.(log|index)$/.test(each))) {
        if (length === undefined || path.endsWith('.index')) await disk.remove(path)
        else await (await disk.open(path, { mode: 'write' })).truncate(length)
      }
      const started = await startOn(cluster, sim)
      const key = { topicId: all.truth[0]?.topicId as TopicId, range: 0, segment: 2 }
      assert.match(
        String(started.internals.parts.store.find(key)?.damage),
        /sealed at 8 entries, 0 are left/,
      )
      await started.stop()
      const survey = await repair(cluster, sim, true)
      assert.deepEqual(
        survey.losses.map(({ entries }) => entries),
        [{ first: 0, end: 8 }],
      )
      await check(cluster, all, survey, sim, `cut to ${length}`)
    }
  }))

test('a disk read error aborts startup without marking damage; repair skips the unreadable data', () =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    const sim = simDisk({ image: all.image })
    const disk = sim.mount()
    const path = sim.paths().find((each) => /rolled.*2\.log$/.test(each)) ?? ''
    await disk.remove(path.replace('.log', '.index'))
    let bad = true
    sim.before = ({ kind, path: at, to, position = 0, bytes = 0 }) => {
      // The file that takes its place lies elsewhere on the disk.
      if (kind === 'rename' && to === path) bad = false
      if (bad && kind === 'read' && at === path && position + bytes > 4200) {
        throw new DiskError('io', path, `${path} cannot be read`)
      }
    }
    await assert.rejects(startOn(cluster, sim), { message: /cannot be read/ })
    const { losses } = await repair(cluster, sim, false)
    assert.ok(losses.length > 0)
    const survey = await repair(cluster, sim, true)
    assert.equal(bad, false)
    await check(cluster, all, survey, sim, 'a bad page')
  }))

test('range states go to the staging log, and repair finds them there', () =>
  simulate(TINY_FILES, async (cluster) => {
    const stagedIn = ({ image }: Written): readonly string[] =>
      simDisk({ image })
        .paths()
        .flatMap((path) => /\.(state|stage)$/.exec(path)?.[1] ?? [])
    const all = await written(cluster)
    assert.deepEqual(stagedIn(all), ['stage'])
    const sim = simDisk({ image: all.image })
    assert.deepEqual((await repair(cluster, sim, false)).losses, [])
    // The last record is the open segment's.
    flipIn(sim, /\.stage$/, -1)
    const survey = await repair(cluster, sim, true)
    assert.equal(survey.losses.length, 1)
    assert.match(survey.losses[0]?.what ?? '', /producer state is lost/)
    assert.deepEqual((await repair(cluster, sim, false)).losses, [])
    await check(cluster, all, survey, sim, 'a record of the staging log')
  }))

test('repair reports the exact loss after a bit flip or a bad sector in a pack [long]', () =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster, { packSegmentsMin: 1 })
    const whole = simDisk({ image: all.image })
    const path = whole.paths().find((each) => each.endsWith('.pack')) ?? assert.fail('no pack')
    const { length } = whole.bytesOf(path)
    const outcomes = new Set<string>()
    for (let byte = 9; byte < length; byte += Math.ceil(length / seedCount(100, 6))) {
      outcomes.add(await judge(cluster, all, path, byte))
    }
    assert.deepEqual(outcomes, new Set(['right', 'repaired']))

    let isBad = true
    whole.before = ({ kind, path: at, to }) => {
      if (kind === 'rename' && (to === path || at === path)) isBad = false
      if (isBad && kind === 'read' && at === path) throw new DiskError('io', path, 'cannot be read')
    }
    await assert.rejects(startOn(cluster, whole, all.setup), { message: /cannot be read/ })
    const survey = await repair(cluster, whole, true)
    assert.ok(survey.losses.length > 0)
    await check(cluster, all, survey, whole, 'an unreadable pack')
  }))

/** Something bad in a segment's middle, in its WAL, in a range state, and in the list of what is bad. */
const HURTS: Readonly<Record<string, (sim: SimDisk, truth: readonly Expected[]) => void>> = {
  'a block header of a sealed segment': (sim) => flipIn(sim, /rolled.*2\.log$/, 4096 + 30),
  'an entry of a sealed segment, and its index': (sim) => {
    flipIn(sim, /rolled.*2\.log$/, -1)
    flipIn(sim, /rolled.*2\.index$/, 20)
  },
  'the last entry of the write-ahead log': (sim, truth) =>
    flipEntry(sim, truth[1] as Expected, 'last'),
  'a write-ahead log entry that later entries follow': (sim, truth) =>
    flipEntry(sim, truth[1] as Expected, 'first'),
  'a range state': (sim) => flipIn(sim, /\.stage$/, -1),
  'a whole segment file': (sim) => {
    for (let page = 0; page < 3; page++) flipIn(sim, /rolled.*1\.log$/, page * 4096 + 1)
  },
}

function flipIn(sim: SimDisk, which: RegExp, byte: number): void {
  const path = sim.paths().find((each) => which.test(each))
  assert.ok(path !== undefined, String(which))
  const { length } = sim.bytesOf(path)
  if (byte < length) sim.flipBit(path, byte < 0 ? length + byte : byte, 0)
}

/** A byte of the first or last batch of the topic that the WAL has. */
function flipEntry(sim: SimDisk, { topicId }: Expected, which: 'first' | 'last'): void {
  const id = Buffer.from(topicId, 'hex')
  for (const path of sim.paths().filter((each) => each.startsWith('wal/'))) {
    const bytes = Buffer.from(sim.bytesOf(path))
    const at = which === 'first' ? bytes.indexOf(id) : bytes.lastIndexOf(id)
    if (at >= 0) sim.flipBit(path, at + 84 + 70, 1)
  }
}

async function servedBy(cluster: Cluster, written: Written, disk: SimDisk): Promise<unknown> {
  const running = await startOn(cluster, disk, written.setup)
  const served: unknown[] = []
  for (const { topicId, batches } of written.truth) {
    for (const p of batches.keys()) {
      const { lost, ...read } = await readOver(running, topicId, p)
      served.push({ ...read, lost: [...lost] })
    }
  }
  await running.stop()
  return served
}

for (const [what, hurt] of Object.entries(HURTS)) {
  test(`repairing damage to ${what} gives the same result when rerun after a crash at any operation [long]`, (t) =>
    simulate(TINY_FILES, async (cluster) => {
      const all = await written(cluster)
      const hurtDisk = (): SimDisk => {
        const sim = simDisk({ image: all.image, seed: 7 })
        hurt(sim, all.truth)
        return sim
      }
      const once = hurtDisk()
      const before = once.operations
      await repair(cluster, once, true)
      const operations = once.operations - before
      const expected = await servedBy(cluster, all, once)
      for (let at = 1; at <= operations; at += ALL ? 1 : CRASH_STRIDE) {
        const sim = hurtDisk()
        const keepUnsynced = ([true, false, 'some'] as const)[at % 3] ?? true
        await untilCrash(sim, sim.operations + at, { keepUnsynced }, () =>
          repair(cluster, sim, true),
        )
        await repair(cluster, sim, true)
        assert.deepEqual((await repair(cluster, sim, false)).losses, [], `operation ${at}`)
        assert.deepEqual(await servedBy(cluster, all, sim), expected, `operation ${at}`)
      }
      t.diagnostic(`${operations} operations`)
    }))
}

test('a crash during startup on a damaged WAL loses neither the record of the damage nor intact entries [long]', (t) =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    const hurtDisk = (): SimDisk => {
      const sim = simDisk({ image: all.image, seed: 9 })
      flipEntry(sim, all.truth[1] as Expected, 'first')
      return sim
    }
    const once = hurtDisk()
    const { losses } = await repair(cluster, once, true)
    const expected = await servedBy(cluster, all, once)
    assert.ok(losses.length > 0)
    const probe = hurtDisk()
    const before = probe.operations
    await (await startOn(cluster, probe)).stop()
    const operations = probe.operations - before
    for (let at = 1; at <= operations; at += ALL ? 1 : 9) {
      const sim = hurtDisk()
      const keepUnsynced = ([true, false, 'some'] as const)[at % 3] ?? true
      await untilCrash(sim, sim.operations + at, { keepUnsynced }, async () => {
        await (await startOn(cluster, sim)).stop()
      })
      const again = await startOn(cluster, sim)
      const read = await readAll(again, (all.truth[1] as Expected).topicId, 0)
      assert.equal(read.error?.code, 'DAMAGED', `operation ${at}`)
      await again.stop()
      const survey = await repair(cluster, sim, true)
      assert.deepEqual(
        survey.losses.map(({ entries, offsets }) => ({ entries, offsets })),
        losses.map(({ entries, offsets }) => ({ entries, offsets })),
        `operation ${at}`,
      )
      assert.deepEqual(await servedBy(cluster, all, sim), expected, `operation ${at}`)
    }
    t.diagnostic(`${operations} operations`)
  }))
