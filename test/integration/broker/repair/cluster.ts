// Three simulated brokers with a topic of several flushed segments, and access to their disks.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { sleep } from '../../../../src/base/timing.ts'
import { compared } from '../../../../src/cli/commands/in-sync.ts'
import { Output } from '../../../../src/cli/output.ts'
import { buildProgram } from '../../../../src/cli/shell/program.ts'
import type { Admin } from '../../../../src/client/api.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import type { Metrics } from '../../../../src/ports/metrics.ts'
import { startServer } from '../../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../../src/server/types.ts'
import type { SimDisk } from '../../../../src/sim/ports/disk.ts'
import { brokerHost, brokerSettings, membershipOf } from '../../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'

const MIB = 1024 * 1024
const SIZES = {
  walFileBytes: MIB,
  walFilesMax: 8,
  blockBytes: 16 * 1024,
  flushAgeMs: 200,
  cacheBytes: 16 * MIB,
  unflushedBytesMax: 8 * MIB,
  journalFileBytes: MIB,
}
export const VALUES: readonly string[] = Array.from({ length: 40 }, (_, i) => `${i}`.padEnd(4000))

export interface Member {
  readonly disk: SimDisk
  readonly metrics: Metrics
  readonly broker: RunningBroker
}

export class ScrubCluster {
  readonly world: World
  readonly members: readonly [Member, Member, Member]
  readonly client: EastGuardClient
  readonly admin: Admin

  constructor(world: World, members: readonly [Member, Member, Member]) {
    this.world = world
    this.members = members
    const seeds = members.map(({ broker: { client } }) => `${client.host}:${client.port}`)
    this.client = new EastGuardClient({ seeds }, world.process('client').ports)
    this.admin = this.client.admin()
  }

  pause(ms: number): Promise<void> {
    return sleep(this.world.clock, ms)
  }

  /** In-sync replicas of the first segment, as describe-topic counts them. */
  async inSync(): Promise<number | undefined> {
    const view = await this.admin.describeTopic('t')
    const { ranges } = compared(view, await this.admin.describeReplicas(view))
    return ranges[0]?.segments[0]?.inSync.length
  }

  async values(): Promise<readonly string[]> {
    const values: string[] = []
    for await (const { value } of this.client.consumer({ topic: 't', stopAtEnd: true })) {
      values.push(Buffer.from(value ?? []).toString())
    }
    return values
  }

  async cli(...words: string[]): Promise<{ text: string; error: unknown }> {
    const stdout = new PassThrough()
    const chunks: Buffer[] = []
    stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
    const json = words.includes('--json')
    const out = new Output({
      stdout,
      stderr: new PassThrough(),
      stdoutIsTerminal: false,
      stderrIsTerminal: false,
      json,
    })
    const { signal } = new AbortController()
    const context = {
      out,
      client: this.client,
      clientAt: () => assert.fail('a scrub needs no other client'),
      call: { timeoutMs: 2000 },
      signal,
      stdin: undefined,
      confirm: undefined,
      atPrompt: false,
    }
    const error = await buildProgram('0', () => context, assert.fail)
      .parseAsync(words, { from: 'user' })
      .then(
        () => undefined,
        (thrown: unknown) => thrown,
      )
    return { text: Buffer.concat(chunks).toString(), error }
  }
}

export function segmentFiles({ disk }: Member): readonly string[] {
  return disk
    .paths()
    .filter((path) => /^topics\/.*\.log$/.test(path))
    .sort()
}

export function segmentFile(member: Member, index: number): string {
  return segmentFiles(member).at(index) ?? assert.fail('no such segment file')
}

export async function metric({ metrics }: Member, name: string): Promise<number> {
  return Number(new RegExp(`^eastguard_scrub_${name} (.*)$`, 'm').exec(await metrics.render())?.[1])
}

export async function withCluster(
  { replicationFactor = 3, ...settings }: Partial<ServerSettings> & { replicationFactor?: number },
  body: (cluster: ScrubCluster) => Promise<void>,
): Promise<void> {
  const world = simWorld(1)
  const start = async (index: number): Promise<Member> => {
    const host = brokerHost(index)
    const disk = world.disk({ latencyMs: 1 })
    const process = world.process(host, disk)
    const broker = await startServer({
      ports: { ...process.ports, disk: process.disk },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        ...settings,
      },
      version: '0.0.0',
      hooks: { onFatal: assert.fail },
    })
    return { disk, metrics: process.ports.metrics, broker }
  }
  await driven(world.clock, async () => {
    const cluster = new ScrubCluster(world, await Promise.all([start(0), start(1), start(2)]))
    const policy = { partitions: 1, replicationFactor, segmentBytes: 64 * 1024 }
    await cluster.admin.createTopic('t', { policy })
    const producer = cluster.client.producer({ lingerMs: 0, codec: 'none' })
    for (const value of VALUES) await producer.send({ topic: 't', value })
    await cluster.pause(5000)
    await body(cluster)
    await cluster.client.close()
    await Promise.all(cluster.members.map(({ broker }) => broker.stop()))
  })
}
