// A broker whose disk fills up at each step of its start in turn.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EXIT_DATA_DIR, startFailure } from '../../../src/app/broker/exit-codes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import type { BrokerSetup, Cluster } from '../../../src/sim/cluster.ts'
import { diskFault } from '../../../src/sim/ports/disk-faults.ts'
import { SMALL_FILES } from '../../../src/sim/settings.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'

const WAL_DIR = 'fast'

/** Refuses each call that takes space once `isFull` says so. Preallocated files can be written. */
function filling(disk: Disk, isFull: () => boolean): Disk {
  const take = (path: string): void => {
    if (isFull()) throw diskFault('full', 'write', path)
  }
  return {
    list: (path) => disk.list(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDir: (path) => disk.syncDir(path),
    space: () => disk.space(),
    lock: (path) => disk.lock(path),
    async makeDir(path) {
      await disk.list(path).catch(() => take(path))
      await disk.makeDir(path)
    },
    async open(path, options) {
      if (options.mode === 'create-new') take(path)
      const file = await disk.open(path, options)
      const grow = async (end: number): Promise<void> => {
        if (end > (await file.size())) take(path)
      }
      return {
        path,
        read: (into, position) => file.read(into, position),
        sync: () => file.sync(),
        size: () => file.size(),
        truncate: (length) => file.truncate(length),
        close: () => file.close(),
        allocate: (length) => grow(length).then(() => file.allocate(length)),
        write: (buffers, position) =>
          grow(buffers.reduce((end, { length }) => end + length, position)).then(() =>
            file.write(buffers, position),
          ),
      }
    },
  }
}

type Device = 'data' | 'wal'

/** Resolves with the refusal, if any. The broker is down afterwards. */
async function startFilling(
  cluster: Cluster,
  broker: number,
  device: Device,
  fills: () => boolean,
): Promise<EastGuardError | undefined> {
  let isFreed = false
  const isFull = (): boolean => !isFreed && fills()
  const ports: BrokerSetup['ports'] = ({ disk, openDisk }) =>
    device === 'data'
      ? { disk: filling(disk, isFull) }
      : { openDisk: (dir) => filling(openDisk?.(dir) ?? assert.fail(), isFull) }
  // A broker that cannot record its peers waits for them, and goes on when there is space again.
  const timer = cluster.world.clock.after(30_000, () => {
    isFreed = cluster.logs.some(({ fields }) => /the disk is full/.test(String(fields['why'])))
  })
  try {
    await cluster.start(broker, { ports })
    cluster.kill(broker)
    return undefined
  } catch (error) {
    assert.ok(error instanceof EastGuardError, String(error))
    assert.equal(error.code, 'STORAGE_FULL', error.message)
    const { code, hint } = startFailure(error)
    assert.equal(code, EXIT_DATA_DIR)
    assert.match(hint, /free space.*start the broker again/)
    return error
  } finally {
    timer.cancel()
  }
}

async function addMachine(cluster: Cluster, device: Device): Promise<number> {
  const machine = cluster.add({ settings: device === 'wal' ? { walDir: WAL_DIR } : {} })
  const disk = machine.disk.mount()
  await disk.makeDir(WAL_DIR)
  await disk.syncDir('.')
  return cluster.machines.length - 1
}

for (const device of ['data', 'wal'] as const) {
  for (const peers of [0, 2]) {
    const mark = peers > 0 ? ' [long]' : ''
    const setup = { brokers: peers, deadlineMs: 3_000_000 }

    test(`a first start beside ${peers} peers that fills the ${device} device fails with STORAGE_FULL, and can be repeated${mark}`, () =>
      simulate(setup, async (cluster) => {
        const broker = await addMachine(cluster, device)
        let room = 0
        for (let left = -1; left < 0; room++) {
          left = room
          await startFilling(cluster, broker, device, () => left-- <= 0)
        }
        assert.ok(room > 1)
        await cluster.start(broker)
        await cluster.admin.createTopic('t')
      }))

    test(`a restart beside ${peers} peers that fills the ${device} device fails with STORAGE_FULL, and loses nothing${mark}`, () =>
      simulate(setup, async (cluster) => {
        const broker = await addMachine(cluster, device)
        await cluster.start(broker)
        await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
        const values: string[] = []
        const refusals = new Set<string>()
        for (let room = 0, left = -1; left < 0; room++) {
          await using producer = cluster.client.producer()
          values.push(String(room))
          await producer.send({ topic: 't', value: String(room) })
          cluster.kill(broker)
          // Each start takes a spare log file, so that a later one finds none.
          for (let start = 0, isRefused = false; start < 4 && !isRefused; start++) {
            left = room
            const refusal = await startFilling(cluster, broker, device, () => left-- <= 0)
            isRefused = refusal !== undefined
            refusals.add(refusal?.message ?? '')
          }
          await cluster.start(broker)
        }
        assert.deepEqual(await readValues(cluster.client, 't'), values)
        const dir = device === 'wal' ? `wal_dir ${WAL_DIR}` : 'the data directory'
        refusals.delete('')
        assert.ok(refusals.size > 0)
        for (const message of refusals)
          assert.ok(message.startsWith(`${dir} has too little`), message)
      }))
  }
}

test('a restart on a full disk uses the space of an interrupted deletion', () =>
  simulate({ brokers: 0 }, async (cluster) => {
    const machine = cluster.add({ settings: SMALL_FILES })
    await cluster.start(0)
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    await using producer = cluster.client.producer()
    await producer.send({ topic: 't', value: 'kept' })
    cluster.kill(0)
    machine.disk.replace('trash/1', new Uint8Array(8 * 1024 * 1024))
    machine.fill(0)
    await cluster.start(0)
    assert.deepEqual(await readValues(cluster.client, 't'), ['kept'])
  }))
