// Each record stays in its trace, whatever happens to the cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as openTelemetry from '@opentelemetry/api'
import { OLDEST_SERVED_LEVEL } from '../../src/model/cluster/versions.ts'
import { login, PASSWORD } from '../support/access.ts'
import { numbers } from '../support/groups/records.ts'
import { atLevel } from '../support/setups.ts'
import { CollectedTelemetry } from '../support/telemetry.ts'
import { slowRun } from './slow-brokers/run.ts'

const collected = new CollectedTelemetry()
const KEYS = 8
const ROUNDS = 4

test('traces hold through a split, a fail-over, compaction and retention, on four brokers of two releases with logins [long]', () =>
  slowRun(1, async (run) => {
    run.settings.set(0, atLevel(OLDEST_SERVED_LEVEL))
    run.requireLogins()
    await run.begin(4, { metadata_shards: 2 })
    const grant = { operation: 'produce', resource: 'transactional-id', name: 'writer' } as const
    await run.client.access().grant('admin', [grant])
    const client = run.newClient(login('admin'), run.all, { openTelemetry })
    const admin = client.admin()
    await admin.createTopic('in', { policy: { partitions: 4, cleanupPolicy: 'compact' } })
    await admin.createTopic('out', { policy: { partitions: 1 } })
    const producer = client.producer({ transactionalId: 'writer' })
    const traces = new Map<string, string | undefined>()
    const activeTrace = () => openTelemetry.trace.getActiveSpan()?.spanContext().traceId
    const write = async (round: number): Promise<void> => {
      for (const key of numbers(KEYS)) {
        await producer.transaction((tx) => {
          traces.set(`${round}:${key}`, activeTrace())
          return tx.send({ topic: 'in', key: String(key), value: `${round}:${key}` })
        })
      }
    }
    await write(1)
    await admin.splitRange('in', 0)
    await write(2)
    const leader = run.replicasOf('in')[0] ?? assert.fail()
    run.cluster.kill(leader)
    await write(3)
    await run.start(leader)
    await write(ROUNDS)
    await admin.compactTopic('in')
    assert.equal(new Set(traces.values()).size, ROUNDS * KEYS)

    await admin.alterTopic('out', { segmentMs: 1000, retentionMs: 5000 })
    await run.client.producer().send({ topic: 'out', value: 'expired' })
    await run.cluster.sleep(70_000)
    await admin.alterTopic('out', { retentionMs: 3_600_000 })
    const input = { group: 'copy', topic: 'in', stopAtEnd: true }
    await client
      .pipeline({ input, output: { topic: 'out' }, transform: ({ value }) => ({ value }) })
      .run()
    const handled = new Map<string, string | undefined>()
    await client
      .consumer({ group: 'g', topic: 'out', stopAtEnd: true })
      .run({ eachRecord: ({ value }) => handled.set(String(value), activeTrace()) })
    assert.deepEqual(handled, new Map([...traces].slice(-KEYS)))

    await run.client.access().createUser('stranger', PASSWORD)
    const stranger = run.newClient(login('stranger'), run.all, { openTelemetry })
    await collected.reset()
    await assert.rejects(stranger.producer().send({ topic: 'out', value: 'v' }))
    assert.deepEqual(collected.paths(), ['send out (NOT_AUTHORIZED)'])
    assert.equal(run.featureLevel, OLDEST_SERVED_LEVEL)
  }))
