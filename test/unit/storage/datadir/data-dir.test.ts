import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import type { ErrorCode } from '../../../../src/base/errors.ts'
import { prng } from '../../../../src/base/prng.ts'
import {
  isInBootHistory,
  newestStart,
  STARTS_MAX,
  type Start,
  type Starts,
} from '../../../../src/model/cluster/boot-history.ts'
import { clusterId, type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { type Disk, DiskError } from '../../../../src/ports/disk.ts'
import { type Crash, simDisk } from '../../../../src/sim/ports/disk.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { directoryOf, readWhole } from '../../../../src/storage/checked-file.ts'
import { type DataDir, lockDataDir, openDataDir } from '../../../../src/storage/datadir/data-dir.ts'
import { snapshotPath } from '../../../../src/storage/journal/snapshot-file.ts'
import { beginRecordLog } from '../../../../src/storage/wal/record-log.ts'
import { recoverLog } from '../../../../src/storage/wal/recover.ts'
import { isError } from '../../../support/client/error-code.ts'
import { manualClock, seededRandom } from '../../../support/storage/ports.ts'
import { CUT, untilCrash } from '../../../support/storage/until-crash.ts'

let seed = 1
const CLUSTER = { id: clusterId('c1'.repeat(16)), foundedMs: 5, shards: 8, founder: true }

function optionsFor(disk: Disk) {
  return { disk, random: seededRandom(seed++), displayName: 'east-1', journalDir: 'journal' }
}

function open(disk: Disk): Promise<DataDir> {
  return openDataDir(optionsFor(disk))
}

/** A start as a broker makes it: both logs begin, then the start is confirmed. `close` ends it in good order. */
async function start(disk: Disk): Promise<DataDir> {
  const dir = await open(disk)
  for (const part of ['journal', 'wal']) {
    const log = await beginRecordLog(await recoverLog(disk, part), {
      disk,
      clock: manualClock(),
      random: seededRandom(seed++),
      log: simLog(),
      dir: part,
      fileBytes: 32 * 1024,
      identity: dir.identity,
      onSpace: () => {},
      onRotated: () => {},
      onFailed: (error) => {
        throw error
      },
    })
    await log.close()
  }
  await dir.confirm('journal')
  await dir.confirm('wal')
  return dir
}

/** A disk on which a broker has started and stopped once. */
async function usedDisk(): Promise<Disk> {
  const disk = simDisk().mount()
  await (await start(disk)).close()
  return disk
}

async function refuses(run: Promise<unknown>, code: ErrorCode, words: RegExp): Promise<void> {
  await assert.rejects(run, isError(code, words))
}

async function copyDir(disk: Disk, from: string, to: string): Promise<void> {
  await disk.remove(to)
  await disk.makeDir(to)
  for (const { name } of await disk.list(from)) {
    await copyFile(disk, `${from}/${name}`, `${to}/${name}`)
  }
}

async function copyFile(disk: Disk, from: string, to: string): Promise<void> {
  const file = await disk.open(to, { mode: 'create' })
  await file.truncate(0)
  await file.write([await readWhole(disk, from)], 0)
  await file.close()
}

test('a data directory keeps its node id and cluster across starts, and counts each boot', async () => {
  const disk = simDisk().mount()
  const first = await start(disk)
  assert.ok(first.fresh)
  assert.equal(first.bootCount, 1)
  assert.equal(first.cluster, undefined)
  await first.saveCluster(CLUSTER)
  assert.deepEqual(first.cluster, CLUSTER)
  await first.close()
  const second = await start(disk)
  assert.ok(!second.fresh)
  assert.equal(second.bootCount, 2)
  assert.deepEqual([second.nodeId, second.cluster], [first.nodeId, CLUSTER])
  await second.close()
})

test('a data directory in use is refused, and can be opened again after it is closed', async () => {
  const disk = simDisk().mount()
  const first = await start(disk)
  await refuses(open(disk), 'DATA_DIR_IN_USE', /in use/)
  await first.close()
  await (await start(disk)).close()
})

test('a failed start releases the data directory lock', async () => {
  const disk = await usedDisk()
  await disk.remove('wal')
  await refuses(open(disk), 'DATA_DIR_MISMATCH', /wal/)
  await refuses(open(disk), 'DATA_DIR_MISMATCH', /wal/)
})

for (const part of ['journal', 'wal', 'node.json']) {
  test(`a data directory whose ${part} is missing is refused`, async () => {
    const disk = await usedDisk()
    await disk.remove(part)
    await refuses(open(disk), 'DATA_DIR_MISMATCH', new RegExp(`${part}.* missing`))
  })
}

for (const part of ['journal', 'wal']) {
  test(`a ${part} directory from an earlier boot or from another node is refused`, async () => {
    const disk = await usedDisk()
    await copyDir(disk, part, 'backup')
    await (await start(disk)).close()
    await copyDir(disk, 'backup', part)
    await refuses(
      open(disk),
      'DATA_DIR_MISMATCH',
      new RegExp(`${part}/ is from boot 1, older than`),
    )

    const other = await usedDisk()
    const files = await other.list(part)
    await disk.remove(part)
    await disk.makeDir(part)
    for (const { name } of files) {
      const file = await disk.open(`${part}/${name}`, { mode: 'create' })
      await file.write([await readWhole(other, `${part}/${name}`)], 0)
      await file.close()
    }
    await refuses(open(disk), 'DATA_DIR_MISMATCH', new RegExp(`${part}/ belongs to node`))
  })
}

test('a node.json restored from an earlier boot is refused', async () => {
  const disk = await usedDisk()
  await copyFile(disk, 'node.json', 'backup')
  await (await start(disk)).close()
  await copyFile(disk, 'backup', 'node.json')
  await refuses(open(disk), 'DATA_DIR_MISMATCH', /node.json restored/)
})

test('a node.json of a newer format is reported differently from a damaged one', async () => {
  const disk = await usedDisk()
  const text = fromUtf8(await readWhole(disk, 'node.json'))
  const write = async (content: string): Promise<void> => {
    const file = await disk.open('node.json', { mode: 'write' })
    await file.truncate(0)
    await file.write([utf8(content)], 0)
    await file.close()
  }
  await write(text.replace('"format": 5', '"format": 8'))
  await refuses(open(disk), 'DATA_DIR_NEWER', /format 8/)
  await write(text.replace('"format": 5', '"format": 3'))
  await refuses(open(disk), 'DATA_DIR_UNUSABLE', /format 3/)
  await write(text.replace('east-1', 'east-2'))
  await refuses(open(disk), 'DATA_DIR_UNUSABLE', /checksum/)
  await write(text.slice(0, 20))
  await refuses(open(disk), 'DATA_DIR_UNUSABLE', /not JSON/)
  await write('null')
  await refuses(open(disk), 'DATA_DIR_UNUSABLE', /not an object/)
  await write(text)
  await (await start(disk)).close()
})

test('a read-only or forbidden data directory is refused with that cause', async () => {
  const disk = simDisk().mount()
  for (const fault of ['read-only', 'denied'] as const) {
    const broken: Disk = Object.assign(Object.create(disk) as Disk, {
      lock: () => Promise.reject(new DiskError(fault, 'lock', `cannot open lock: ${fault}`)),
    })
    await refuses(open(broken), 'DATA_DIR_UNUSABLE', new RegExp(fault))
  }
})

test('repeated crashes during start leave a usable data directory with the same node id', async () => {
  for (let round = 1; round <= 120; round++) {
    const sim = simDisk({ seed: round })
    const chance = prng(round)
    let nodeId: string | undefined
    let boots = 0
    for (let boot = 0; boot < 6; boot++) {
      const keepUnsynced = [true, false, 'some' as const][chance.below(3)] as Crash['keepUnsynced']
      const at = sim.operations + 1 + chance.below(90)
      const dir = await untilCrash(sim, at, { keepUnsynced }, () => start(sim.mount()))
      if (dir === undefined) continue
      // Once a start was confirmed, the identity is known outside and may not change, nor a boot count come twice.
      assert.equal(dir.nodeId, nodeId ?? dir.nodeId)
      assert.ok(dir.bootCount > boots)
      nodeId = dir.nodeId
      boots = dir.bootCount
    }
    const last = await start(sim.mount())
    assert.equal(last.nodeId, nodeId ?? last.nodeId)
    assert.ok(last.bootCount > boots)
  }
})

test('a crash at any disk operation of a restart leaves a data directory that starts', async () => {
  for (let operation = 1; ; operation++) {
    const sim = simDisk({ seed: operation })
    await (await start(sim.mount())).close()
    sim.crash(CUT)
    const at = sim.operations + operation
    const ended = await untilCrash(sim, at, CUT, () => start(sim.mount()))
    if (ended !== undefined) return
    const dir = await start(sim.mount())
    assert.ok(dir.bootCount >= 2)
  }
})

const peer = (number: number): NodeId => nodeId(number.toString(16).padStart(32, '0'))
const startOf = (bootCount: number, id: number = bootCount): Start => ({
  bootCount,
  id: id.toString(16).padStart(16, '0'),
})

test('each boot gets a unique id, and the data directory keeps the most recent ones', async () => {
  const disk = simDisk().mount()
  const ids: string[] = []
  for (let boot = 1; boot <= STARTS_MAX + 3; boot++) {
    const dir = await start(disk)
    const newest = newestStart(dir.starts)
    assert.equal(newest.bootCount, boot)
    assert.match(newest.id, /^[0-9a-f]{16}$/)
    ids.push(newest.id)
    assert.deepEqual(
      dir.starts.map(({ id }) => id),
      ids.slice(-STARTS_MAX),
    )
    assert.deepEqual(
      dir.starts.map(({ bootCount }) => bootCount),
      Array.from({ length: dir.starts.length }, (_, i) => boot - dir.starts.length + 1 + i),
    )
    await dir.close()
  }
  assert.equal(new Set(ids).size, ids.length)
})

test('the latest known boot of each peer is kept across restarts', async () => {
  const disk = simDisk().mount()
  const first = await start(disk)
  assert.equal(first.lastStartOf(peer(1)), undefined)
  await first.remember(peer(1), startOf(5))
  await first.remember(peer(2), startOf(9))
  await first.remember(peer(1), startOf(7))
  await first.remember(peer(1), startOf(6))
  assert.deepEqual(first.lastStartOf(peer(1)), startOf(7))
  await first.close()
  const second = await start(disk)
  assert.deepEqual(second.lastStartOf(peer(1)), startOf(7))
  assert.deepEqual(second.lastStartOf(peer(2)), startOf(9))
  assert.equal(second.lastStartOf(peer(3)), undefined)
  await second.close()
})

test('peer boots are written to node.json only when they change, and in batches', async () => {
  const sim = simDisk({ trace: true })
  const dir = await start(sim.mount())
  const writes = (): number => sim.trace.filter(({ kind }) => kind === 'rename').length
  sim.forgetTrace()
  await Promise.all(Array.from({ length: 50 }, (_, i) => dir.remember(peer(i), startOf(1))))
  assert.ok(writes() <= 2, `${writes()} writes`)
  sim.forgetTrace()
  await Promise.all(Array.from({ length: 50 }, (_, i) => dir.remember(peer(i), startOf(1))))
  assert.equal(writes(), 0)
})

test('concurrent writes of node.json leave the latest state on disk', async () => {
  for (let round = 1; round <= 30; round++) {
    const sim = simDisk({ seed: round })
    const dir = await start(sim.mount())
    const chance = prng(round)
    const asked: Promise<void>[] = []
    for (let i = 1; i <= 20; i++) {
      asked.push(i === 10 ? dir.confirm('wal') : dir.remember(peer(chance.below(5)), startOf(i)))
      for (let turns = chance.below(8); turns > 0; turns--) await Promise.resolve()
    }
    const closed = dir.close()
    await Promise.all(asked)
    await closed
    const again = await start(sim.mount())
    for (let i = 0; i < 5; i++)
      assert.deepEqual(again.lastStartOf(peer(i)), dir.lastStartOf(peer(i)))
  }
})

test('node.json evicts the least recently seen peers at its limit', async () => {
  const disk = simDisk().mount()
  const dir = await start(disk)
  const all = Array.from({ length: 4097 }, (_, i) => peer(i))
  const early = all.slice(0, 4095).map((node) => dir.remember(node, startOf(1)))
  // Met again, though it is no news.
  early.push(dir.remember(peer(0), startOf(1)))
  await Promise.all([...early, ...all.slice(4095).map((node) => dir.remember(node, startOf(1)))])
  await dir.close()
  const again = await start(disk)
  assert.deepEqual(again.lastStartOf(peer(0)), startOf(1))
  assert.equal(again.lastStartOf(peer(1)), undefined)
  assert.deepEqual(again.lastStartOf(peer(2)), startOf(1))
  await again.close()
})

test('a peer boot that could not be saved on a full disk is saved when next reported', async () => {
  const sim = simDisk()
  const dir = await start(sim.mount())
  sim.fail({ operation: 'write', path: 'node.json', fault: 'full' })
  await assert.rejects(dir.remember(peer(1), startOf(5)), DiskError)
  await dir.remember(peer(1), startOf(5))
  sim.crash({ keepUnsynced: false })
  const again = await start(sim.mount())
  assert.deepEqual(again.lastStartOf(peer(1)), startOf(5))
})

test('a data directory that a peer refused as an older copy stays refused, with that reason', async () => {
  const disk = simDisk().mount()
  const dir = await start(disk)
  await dir.refuse(peer(1))
  await dir.close()
  const before = fromUtf8(await readWhole(disk, 'node.json'))
  for (let i = 0; i < 2; i++) {
    await refuses(open(disk), 'DATA_DIR_MISMATCH', new RegExp(`older copy of node ${dir.nodeId}`))
  }
  await refuses(lockDataDir(optionsFor(disk)), 'DATA_DIR_MISMATCH', /older copy/)
  assert.equal(fromUtf8(await readWhole(disk, 'node.json')), before)
})

test('a crash during start or while saving peer boots loses no durable state', async () => {
  for (let operation = 1; ; operation++) {
    const sim = simDisk({ seed: operation })
    const first = await start(sim.mount())
    await first.remember(peer(1), startOf(3))
    const before = first.starts
    sim.crash(CUT)
    const kept = new Map([[peer(1), startOf(3)]])
    let told: Starts | undefined
    const at = sim.operations + operation
    const ended = await untilCrash(sim, at, CUT, async () => {
      const dir = await start(sim.mount())
      told = dir.starts
      const remember = async (node: NodeId, one: Start): Promise<void> => {
        await dir.remember(node, one)
        kept.set(node, one)
      }
      await remember(peer(2), startOf(1))
      await Promise.all([remember(peer(1), startOf(4)), remember(peer(3), startOf(8))])
      return dir
    })
    if (ended === undefined) {
      const dir = await start(sim.mount())
      for (const [node, one] of kept) {
        const met = dir.lastStartOf(node)
        assert.ok(met !== undefined && met.bootCount >= one.bootCount, `operation ${operation}`)
      }
      // Every start that a peer may have seen must be in the history.
      for (const one of [...before, ...(told ?? [])]) assert.ok(isInBootHistory(one, dir.starts))
      continue
    }
    sim.crash(CUT)
    const dir = await start(sim.mount())
    assert.deepEqual(
      [1, 2, 3].map((one) => dir.lastStartOf(peer(one))?.bootCount),
      [4, 1, 8],
    )
    return
  }
})

test("a crash while recording a peer's refusal leaves a data directory that starts or reports it", async () => {
  for (let operation = 1; ; operation++) {
    const sim = simDisk({ seed: operation })
    await (await start(sim.mount())).close()
    const dir = await start(sim.mount())
    const at = sim.operations + operation
    const ended = await untilCrash(sim, at, CUT, () => dir.refuse(peer(1)).then(() => true))
    if (ended === true) {
      sim.crash(CUT)
      await refuses(open(sim.mount()), 'DATA_DIR_MISMATCH', /older copy/)
      return
    }
    try {
      assert.equal((await start(sim.mount())).bootCount, 3)
    } catch (error) {
      assert.match((error as Error).message, /older copy/)
    }
  }
})

for (const founder of [true, false]) {
  const how = founder ? 'founded' : 'joined'
  test(`a data directory has no cluster until one is ${how}, and then cannot change it`, async () => {
    const disk = simDisk().mount()
    const first = await open(disk)
    assert.equal(first.cluster, undefined)
    await first.close()
    const second = await open(disk)
    assert.equal(second.cluster, undefined)
    const cluster = { ...CLUSTER, founder }
    await second.saveCluster(cluster)
    await assert.rejects(second.saveCluster({ ...cluster, shards: 64 }), /one cluster/)
    for (const dir of [second, await reopened(second, disk)]) assert.deepEqual(dir.cluster, cluster)
  })
}

async function reopened(dir: DataDir, disk: Disk): Promise<DataDir> {
  await dir.close()
  return open(disk)
}

test('saving the cluster identity is atomic under a crash at any disk operation', async () => {
  let wasWritten = 0
  for (let operation = 1; ; operation++) {
    const sim = simDisk({ seed: operation })
    const dir = await open(sim.mount())
    const at = sim.operations + operation
    const ended = await untilCrash(sim, at, CUT, () => dir.saveCluster(CLUSTER).then(() => true))
    const again = await open(sim.mount())
    if (again.cluster !== undefined) {
      wasWritten++
      assert.deepEqual(again.cluster, CLUSTER)
    } else assert.equal(ended, undefined)
    if (ended === true) break
  }
  assert.ok(wasWritten > 0)
})

test('the latest peer addresses are kept across restarts and written only when they change', async () => {
  const sim = simDisk()
  const first = await open(sim.mount())
  assert.deepEqual(first.peers, [])
  const [a, b] = [
    { host: '::1', port: 2922 },
    { host: 'b', port: 2932 },
  ]
  await first.savePeers([a])
  await first.savePeers([a, b])
  const { operations } = sim
  await first.savePeers([b, a])
  assert.equal(sim.operations, operations)
  const again = await reopened(first, sim.mount())
  assert.deepEqual(again.peers, [a, b])
  await again.savePeers([])
  assert.deepEqual((await reopened(again, sim.mount())).peers, [])
})

test('peer addresses that could not be saved on a full disk are saved when next reported', async () => {
  const sim = simDisk()
  const first = await open(sim.mount())
  const peers = [{ host: 'b', port: 2932 }]
  const room = sim.fail({ operation: 'write', path: 'node.json', fault: 'full' })
  await assert.rejects(first.savePeers(peers))
  room()
  await first.savePeers(peers)
  assert.deepEqual((await reopened(first, sim.mount())).peers, peers)
})

/** The disk of a stopped server with two cores, which `files` fill completely. */
async function fullDisk(files: readonly string[]) {
  const sim = simDisk()
  const disk = sim.mount()
  const dir = await start(disk)
  await dir.cores.add(1, { dataDir: '/data/core-2', walDir: '' })
  await dir.close()
  for (const file of files) {
    await disk.makeDir(directoryOf(file))
    sim.replace(file, new Uint8Array(64 * 1024))
  }
  sim.capacityBytes = sim.usedBytes()
  return { sim, disk, options: { ...optionsFor(disk), place: { core: 0, cores: 2 } } }
}

for (const file of [
  'trash/1/range-0/1.log',
  'journal/new.tmp',
  `${snapshotPath('journal', 0)}.tmp`,
  'wal/new.tmp',
  'topics/packs/1.pack.tmp',
  'quarantine/copy.tmp',
  'core-2/trash/1.log',
  'core-2/wal/new.tmp',
]) {
  test(`a start or a repair on a full disk removes ${file}, and nothing else`, async () => {
    for (const isRepair of [false, true]) {
      const { sim, disk, options } = await fullDisk([
        file,
        'topics/packs/1.pack',
        'quarantine/1.log',
      ])
      const others = sim.paths().filter((path) => path !== file)
      await (isRepair ? (await lockDataDir(options)).open() : openDataDir(options))
      assert.deepEqual(sim.paths(), others)
      await disk.lock('core-2/lock')
    }
  })
}

test('a start on a full disk leaves the trash of a core that still runs', async () => {
  const { sim, disk, options } = await fullDisk(['trash/1', 'core-2/trash/1'])
  await disk.lock('core-2/lock')
  await openDataDir(options)
  assert.ok(sim.paths().includes('core-2/trash/1'))
})

test('a repair on a full disk does not create the directory of a lost core', async () => {
  const { disk, options } = await fullDisk(['trash/1'])
  await disk.remove('core-2')
  await (await lockDataDir(options)).open()
  await assert.rejects(disk.list('core-2'), { fault: 'not-found' })
})
