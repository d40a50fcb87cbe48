// A server with what release 0.4.0 added: two cores, workers' progress, deduplication ids, roles and
// locks. The fixtures contain these names and values, so do not change them.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { EastGuard } from '../../src/index.ts'
import { consecutivePorts } from '../support/broker-process.ts'
import { within } from '../support/time.ts'
import { clockShift, load, type Sdk } from './checkout.ts'
import { tempDir } from './fixtures.ts'
import { type FullBroker, withFullBroker } from './level-3.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, write } from './records.ts'

export const LEVEL_4 = 'level-4.json.gz'
/** The first is in snapshots and the backup, and the second only in the logs. */
export const PHASES = ['early', 'late'] as const
type Phase = (typeof PHASES)[number]
const JOBS = 6
export const WAITING_OFFSET = 1
/** A group in the issuer's long tokens. */
const ROLE = `role:${'0'.repeat(36)}`
const DAY_MS = 86_400_000

/** Like `withFullBroker`, with two cores. Their clocks continue from the last run in `dir`. */
export async function withTwoCores<T>(
  root: string,
  dir: string,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (broker: FullBroker) => Promise<T>,
): Promise<T> {
  const clock = join(dir, 'clock')
  const shiftMs = Number(readFileSync(clock, 'utf8')) - Date.now()
  const port = await consecutivePorts(10)
  const flags = [
    '--cores=2',
    '--core-port-step=5',
    `--cluster-port=${port + 3}`,
    `--data-port=${port + 4}`,
    '--oidc-roles-claim=groups',
  ]
  const ports = { port, httpPort: port + 1, kafkaPort: port + 2 }
  const result = await withFullBroker(root, dir, signal, body, {
    flags,
    nodeFlags: [clockShift(shiftMs)],
    ports,
  })
  writeFileSync(clock, String(Date.now() + shiftMs))
  return result
}

/** Resolves with the offset at which the payment is stored. */
export async function pay(client: EastGuard, id: string): Promise<number> {
  await using producer = client.producer()
  return (await producer.send({ topic: 'payments', key: 'k', value: id, deduplicationId: id }))
    .offset
}

async function writePhase(sdk: Sdk, client: EastGuard, phase: Phase): Promise<void> {
  const index = PHASES.indexOf(phase)
  await write(client, 'spread', 4 * index, 4 * index + 4)
  assert.equal(await pay(client, phase), index)
  const name = phase === 'early' ? 'jobs' : 'payments'
  await client.access().grant(ROLE, [{ operation: 'consume', resource: 'topic', name }])
  await client.access().lockUser(`oidc:former-${phase}`)
  const consumer = client.consumer({ group: phase, topic: 'jobs' })
  let calls = 0
  const running = consumer.run({
    nonBlockingRetries: true,
    eachRecord: ({ offset }) => {
      calls++
      if (offset === WAITING_OFFSET) throw new sdk.RetryAfter(DAY_MS)
    },
  })
  await within(30_000, 'each job has run', () => calls === JOBS)
  await Promise.all([consumer.close(), running])
}

export async function writeLevel4(root: string): Promise<string> {
  const sdk = await load<Sdk>(root, 'build/src/index.js')
  const dir = tempDir()
  writeFileSync(join(dir, 'clock'), String(Date.now()))
  await withTwoCores(root, dir, 'SIGTERM', async ({ client, kafkaPort }) => {
    const admin = client.admin()
    const policy = { ...POLICY, partitions: 1 }
    await admin.createTopic('spread', { policy: { ...POLICY, rangeMode: 'fixed', ranges: 2 } })
    await admin.createTopic('jobs', { policy })
    await admin.createTopic('payments', { policy: { ...policy, deduplicationWindowMs: DAY_MS } })
    await client
      .producer()
      .sendBatch(
        Array.from({ length: JOBS }, (_, i) => ({ topic: 'jobs', key: `${i}`, value: 'job' })),
      )
    await writePhase(sdk, client, 'early')
    await admin.backup()
    await forceSnapshots(kafkaAt(kafkaPort), join(dir, 'data'))
  })
  await withTwoCores(root, dir, 'SIGKILL', ({ client }) => writePhase(sdk, client, 'late'))
  return dir
}
