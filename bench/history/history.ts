// A cluster with TLS, logins and a cluster key, whose one topic holds a history of single records.

import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import type { Admin, TopicView } from '../../src/index.ts'
import { Deployment, loginAs } from '../../test/support/deployment.ts'
import { type LocalBroker, LocalCluster } from '../../test/support/local-cluster.ts'
import { runBin } from '../../test/support/programs.ts'
import { within } from '../../test/support/time.ts'
import type { Result } from '../report.ts'
import { ENTRY_BYTES, writeSingleRecords } from './writer.ts'

export const TOPIC = 'history'
export const PARTITIONS = 12
/** An hour of one of 40 topics that get 190 GB a day. */
const SEGMENT_BYTES_MAX = 200e6
const SEGMENTS_MIN = 12
const SEAL_MS = 600_000
const COPY_MS = 24 * 3_600_000
const POLL_MS = 500
const PROFILE_MS = 60_000

export type Figure = Omit<Result, 'name'>
/** A row leaves its cluster with as many running brokers as it had, each with the whole history. */
export type Row = (histories: Histories) => Promise<Figure[]>

export interface HistoryOptions {
  readonly dir: string
  readonly warmup: number
  readonly away: number
  readonly profile?: string
}

export interface History {
  /** The user `service` may use every topic and group. */
  readonly cluster: LocalCluster
  /** As it was once all its records were in verified segments. */
  readonly topic: TopicView
  readonly records: number
  /** Of one replica, with envelopes. */
  readonly bytes: number
  readonly options: HistoryOptions
}

/** The histories of one size. Only one cluster runs at a time. */
export class Histories {
  readonly bytes: number
  readonly options: HistoryOptions
  private cluster: LocalCluster | undefined
  private history: History | undefined

  constructor(bytes: number, options: HistoryOptions) {
    this.bytes = bytes
    this.options = options
  }

  /** Reuses the last history if it has that many brokers. */
  async on(brokers: 1 | 3): Promise<History> {
    if (this.history?.cluster.brokers.length === brokers) return this.history
    await this.close()
    const { options } = this
    const cluster = await formCluster(brokers, options)
    this.cluster = cluster
    const records = PARTITIONS * Math.ceil(this.bytes / ENTRY_BYTES / PARTITIONS)
    const topic = await writeHistory(cluster, records)
    this.history = { cluster, topic, records, bytes: records * ENTRY_BYTES, options }
    return this.history
  }

  /** Runs `work` on a new broker without a history. */
  async onEmptyBroker<T>(
    { isSecured }: { readonly isSecured: boolean },
    work: (cluster: LocalCluster, broker: LocalBroker) => Promise<T>,
  ): Promise<T> {
    await this.close()
    const cluster = await formCluster(1, this.options, isSecured)
    try {
      return await work(cluster, cluster.brokers[0] as LocalBroker)
    } finally {
      await cluster.close()
    }
  }

  async close(): Promise<void> {
    await this.cluster?.close()
    this.cluster = undefined
    this.history = undefined
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

function formCluster(
  brokers: number,
  { dir, profile }: HistoryOptions,
  isSecured: boolean = true,
): Promise<LocalCluster> {
  if (profile !== undefined) {
    mkdirSync(profile, { recursive: true })
    process.env['BENCH_PROFILE_DIR'] = profile
  }
  const preload = new URL('../profile-preload.js', import.meta.url)
  return LocalCluster.form({
    brokers,
    parent: dir,
    kafka: true,
    ...(isSecured && { deployment: new Deployment({ topics: ['*'], groups: ['*'] }) }),
    // A backup would upload the history during the measurement.
    flags: ['--log-level=warn', '--backup-interval-ms=0'],
    nodeFlags: profile === undefined ? [] : [`--import=${preload.href}`],
  })
}

async function writeHistory(cluster: LocalCluster, records: number): Promise<TopicView> {
  await using client = cluster.connect()
  const admin = client.admin()
  const segmentBytes = Math.ceil((records * ENTRY_BYTES) / SEGMENTS_MIN)
  await admin.createTopic(TOPIC, {
    policy: {
      partitions: PARTITIONS,
      replicationFactor: 1,
      rangeMode: 'fixed',
      ranges: 1,
      segmentBytes: Math.min(SEGMENT_BYTES_MAX, segmentBytes),
    },
  })
  await writeSingleRecords(admin, TOPIC, records / PARTITIONS)
  await admin.alterTopic(TOPIC, { segmentMs: 1000 })
  await untilVerified(admin, records)
  // Copying the files costs far less than replicating each record.
  const replicationFactor = cluster.brokers.length
  await admin.alterTopic(TOPIC, { replicationFactor })
  return await untilHeld(admin, TOPIC, replicationFactor * records)
}

/** Waits until the topic's replicas together hold that many entries. */
export async function untilHeld(admin: Admin, name: string, count: number): Promise<TopicView> {
  const isReplicated = async (): Promise<TopicView | false> => {
    const topic = await admin.describeTopic(name)
    const views = [...(await admin.describeReplicas(topic)).values()]
    const copies = views.flatMap(({ ranges }) => ranges.flatMap(({ segments }) => segments))
    const entries = copies.reduce((sum, { held }) => sum + (held?.entries ?? 0), 0)
    return entries >= count && topic
  }
  return await within(COPY_MS, 'the history is replicated', isReplicated, POLL_MS)
}

export async function untilVerified(admin: Admin, records: number): Promise<void> {
  await within(SEAL_MS, 'the history is verified', async () => {
    const topic = await admin.describeTopic(TOPIC)
    const verified = topic.ranges.flatMap(({ segments }) => segments).filter(({ digest }) => digest)
    return verified.reduce((sum, { endEntry = 0 }) => sum + endEntry, 0) >= records
  })
}

/** With `--profile`, saves each running broker's profile since the last call under that name. */
export async function saveProfiles(
  { cluster, options }: Pick<History, 'cluster' | 'options'>,
  name: string,
): Promise<void> {
  const { profile } = options
  if (profile === undefined) return
  for (const broker of cluster.brokers) {
    const child = broker.process?.child
    if (child?.kill('SIGUSR2') !== true) continue
    const file = join(profile, `${child.pid}.cpuprofile`)
    await within(PROFILE_MS, `${broker.name} writes its profile`, () => existsSync(file))
    renameSync(file, join(profile, `${name}-${broker.name}.cpuprofile`))
  }
}

/** Avoids the oldest of several brokers, which the rows stop. */
export async function runCli({ cluster }: History, ...words: string[]): Promise<void> {
  const env = { ...process.env, ...loginAs('admin').env }
  const seeds = cluster.seeds.slice(-2).join()
  const { code, err } = await runBin('eg-cli', ['--seeds', seeds, ...words], { env })
  if (code !== 0) throw new Error([`${words[0]} failed: ${err}`, ...cluster.logs(2000)].join('\n'))
}
