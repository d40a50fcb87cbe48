// Three brokers with a topic of several flushed segments.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { compared } from '../../../../src/cli/commands/in-sync.ts'
import { buildProgram } from '../../../../src/cli/shell/program.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { SMALL_FILES } from '../../../../src/sim/settings.ts'
import { contextOf, outputTo } from '../../../support/cli/rig.ts'
import { shutDown, simulate } from '../../../support/simulate.ts'

export const VALUES: readonly string[] = Array.from({ length: 40 }, (_, i) => `${i}`.padEnd(4000))

export function threeOf(cluster: Cluster): [Machine, Machine, Machine] {
  return [cluster.machine(0), cluster.machine(1), cluster.machine(2)]
}

/** In-sync replicas of the first segment, as describe-topic counts them. */
export async function inSyncCount({ admin }: Cluster): Promise<number | undefined> {
  const view = await admin.describeTopic('t')
  const { ranges } = compared(view, await admin.describeReplicas(view))
  return ranges[0]?.segments[0]?.inSync.length
}

export async function runCommand(
  { client }: Cluster,
  ...words: string[]
): Promise<{ text: string; error: unknown }> {
  const stdout = new PassThrough()
  const chunks: Buffer[] = []
  stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
  const out = outputTo(stdout, new PassThrough(), words.includes('--json'))
  const context = contextOf({ out, client, call: { timeoutMs: 2000 } })
  const error = await buildProgram('0', () => context, assert.fail)
    .parseAsync(words, { from: 'user' })
    .then(
      () => undefined,
      (thrown: unknown) => thrown,
    )
  return { text: Buffer.concat(chunks).toString(), error }
}

export function segmentFiles({ disk }: Machine): readonly string[] {
  return disk
    .paths()
    .filter((path) => /^topics\/.*\.log$/.test(path))
    .sort()
}

export function segmentFile(member: Machine, index: number): string {
  return segmentFiles(member).at(index) ?? assert.fail('no such segment file')
}

export async function metric({ metrics }: Machine, name: string): Promise<number> {
  return Number(new RegExp(`^eastguard_scrub_${name} (.*)$`, 'm').exec(await metrics.render())?.[1])
}

export async function background(
  { metrics }: Machine,
  name: string,
  labels: string,
): Promise<number> {
  const line = new RegExp(`^eastguard_background_${name}\\{${labels}\\} (.*)$`, 'm')
  return Number(line.exec(await metrics.render())?.[1])
}

export function withSegments(
  { replicationFactor = 3, ...changes }: Settings & { replicationFactor?: number },
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const sizes = {
    ...SMALL_FILES,
    flushAgeMs: 200,
    cacheBytes: 16 * MIB,
    unflushedBytesMax: 8 * MIB,
  }
  // A segment rolls only once the other brokers have registered.
  return simulate({ warmUpMs: 2000, settings: { ...sizes, ...changes } }, async (cluster) => {
    const policy = { partitions: 1, replicationFactor, segmentBytes: 64 * 1024 }
    await cluster.admin.createTopic('t', { policy })
    const producer = cluster.client.producer({ lingerMs: 0, codec: 'none' })
    for (const value of VALUES) await producer.send({ topic: 't', value })
    await cluster.sleep(5000)
    await body(cluster)
    await shutDown(cluster)
  })
}
