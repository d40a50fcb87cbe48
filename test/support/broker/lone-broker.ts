// Setups and steps for tests of a simulated cluster that consists of one broker.

import assert from 'node:assert/strict'
import type { NativeListenerSettings } from '../../../src/listeners/native/settings.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { SMALL_SNAPSHOT_BYTES_MAX } from '../../../src/model/limits.ts'
import { MIB, type TopicPolicy } from '../../../src/model/topic/policy.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import { type BrokerSetup, type Cluster } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { CLIENT_PORT, NO_SEEDS, SMALL_FILES } from '../../../src/sim/settings.ts'
import type { DataDirScan } from '../../../src/storage/repair/scan-data-dir.ts'
import type { SegmentLog } from '../../../src/storage/types.ts'
import { simulate, type TestSetup } from '../simulate.ts'
import { RawClient } from './raw-client.ts'

export const LISTENER_LIMITS: NativeListenerSettings = {
  frameBytesMax: 4 * MIB,
  connectionsMax: 100,
  requestsInFlightMax: 1000,
  connectionBytesMax: 8 * MIB,
  answerBytesMax: MIB,
  helloTimeoutMs: 5000,
  frameTimeoutMs: 5000,
  answerTimeoutMs: 5000,
}

export const LONE: TestSetup = {
  brokers: 1,
  settings: {
    ...LISTENER_LIMITS,
    ...SMALL_FILES,
    membership: NO_SEEDS,
    metadataShards: 1,
  },
}

export const TINY_WAL_FILE_BYTES: number = 20 * 1024

/** Files so small that a test can visit every byte. The test starts the broker, as often as it needs. */
export const TINY_FILES: TestSetup = {
  brokers: 0,
  prepare: (cluster) => cluster.add(),
  deadlineMs: 24 * 3_600_000,
  settings: {
    membership: NO_SEEDS,
    metadataShards: 2,
    metadataEntriesKept: 8,
    journalFileBytes: 16 * 1024,
    walFileBytes: TINY_WAL_FILE_BYTES,
    walFilesMax: 3,
    cacheBytes: 64 * 1024,
    unflushedBytesMax: 48 * 1024,
    blockBytes: 4096,
    flushAgeMs: 1000,
    reserveBytes: 0,
  },
}

/** Kills the broker, gives its machine `disk` and starts it. Rejects if the start fails. */
export async function startOn(
  cluster: Cluster,
  disk: SimDisk,
  changes?: BrokerSetup,
): Promise<Machine> {
  const machine = cluster.machine()
  machine.kill()
  machine.disk = disk
  await cluster.start(0, changes)
  return machine
}

/** Stages a range state that is too large for the staging log, and so gets a file. No roll uses it. */
export function stageLargeState({ internals }: Machine, topicId: TopicId): Promise<void> {
  const state = new Uint8Array(SMALL_SNAPSHOT_BYTES_MAX + 1)
  return internals.parts.store.stageState({ topicId, range: 0, segment: 2 }, 'ab'.repeat(8), state)
}

/** Runs `eastguard repair` on a disk that no broker is using, and returns its report. */
export async function repair(
  cluster: Cluster,
  disk: SimDisk,
  acceptsLoss: boolean,
): Promise<DataDirScan> {
  let report: DataDirScan | undefined
  await repairDataDir({
    ports: { ...cluster.clientPorts(), disk: disk.mount() },
    settings: cluster.machine().options.settings(),
    accept: async (scan) => {
      report = scan
      return acceptsLoss
    },
  })
  assert.ok(report !== undefined)
  return report
}

/** Damages the stored batches that contain `text`, and restarts the broker after a repair has made holes of them. */
export async function loseBatches(cluster: Cluster, text: string): Promise<void> {
  await cluster.stop(0)
  const { disk } = cluster.machine()
  for (const path of disk.paths().filter((each) => each.endsWith('.log'))) {
    const bytes = Buffer.from(disk.bytesOf(path))
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
      disk.flipBit(path, at, 0)
  }
  await repair(cluster, disk, true)
  await cluster.start(0)
}

/** A connection on which the hello has been exchanged. */
export function rawClient(cluster: Cluster): Promise<RawClient> {
  return RawClient.ready(CLIENT_PORT, cluster.machine().host, cluster.ports.streams)
}

/** Runs a test with a client that has created the topic `t`. */
export function withTopic(
  policy: Partial<TopicPolicy>,
  body: (cluster: Cluster, client: RawClient, topic: TopicId) => Promise<void>,
): Promise<void> {
  return simulate(LONE, async (cluster) => {
    const client = await rawClient(cluster)
    await body(cluster, client, await client.createTopic('t', policy))
  })
}

/** The broker's segments, in the order of their creation. */
export function segmentLogs(cluster: Cluster): SegmentLog[] {
  const { store } = cluster.machine().internals.parts
  return store.keys().flatMap((key) => store.find(key) ?? [])
}
