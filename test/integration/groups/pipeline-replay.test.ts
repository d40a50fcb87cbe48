// A pipeline that meets records whose outputs are stored already.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { Pipeline, PipelineOptions } from '../../../src/client/pipeline/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { assertOnce, pipeline } from './pipelines.ts'
import { createFilled, ONE_BROKER, values, withTopic, writeEach } from './support.ts'

type Transform = PipelineOptions['transform']

const REPLAY = { code: 'INVALID_ARGUMENT', hint: /new group name/ }
const copy: Transform = ({ offset }) => ({ key: `${offset}`, value: `${offset}` })

function start(client: Client, transform: Transform, input: object = {}): Pipeline {
  return client.pipeline({
    input: { group: 'g', topic: 't', stopAtEnd: true, autoCommitIntervalMs: 600_000, ...input },
    output: { topic: 'out' },
    onFailure: 'skip',
    transform,
  })
}

/** Stores all outputs, and commits none. */
async function crashAfter(c: Cluster, transform: Transform): Promise<void> {
  const process = c.world.process('worker')
  void start(c.connect({}, process.ports), transform, { stopAtEnd: false }).run()
  await c.sleep(3000)
  process.kill()
}

test('after a crash, random keys fail the pipeline before it repeats an output', () =>
  simulate({ warmUpMs: 8000 }, async (c) => {
    await createFilled(c, 't', 1, 100)
    await c.admin.createTopic('out', { policy: { partitions: 64, ranges: 2 } })
    let calls = 0
    const random: Transform = ({ offset }) => ({ key: `id-${calls++}`, value: `${offset}` })
    await crashAfter(c, random)
    await assert.rejects(start(c.client, random).run(), { message: /not deterministic/ })
    assert.equal((await values(c, 'out')).length, 100)
  }))

test('after a crash, fewer outputs fail the pipeline, and the earlier transform continues', () =>
  withTopic({ records: 10 }, async (c) => {
    await createFilled(c, 'out', 1)
    await crashAfter(c, copy)
    await assert.rejects(start(c.client, () => null).run(), { message: /is missing/ })
    await start(c.client, copy).run()
    assert.equal((await values(c, 'out')).length, 10)
  }))

test('a reset to records that have outputs is refused, and a new group replays them', () =>
  withTopic({ records: 10 }, async (c) => {
    await createFilled(c, 'out', 3)
    await start(c.client, copy).run()
    await assert.rejects(c.admin.resetOffsets('g', { offset: 9 }), REPLAY)
    assert.equal((await c.admin.describeGroup('g')).lag, 0)
    await c.admin.resetOffsets('g-2', { offset: 4 }, { topic: 't' })
    await start(c.client, copy, { group: 'g-2' }).run()
    assert.equal((await values(c, 'out')).length, 16)
  }))

test('a reset can take back one that skipped records, and is free once the output is gone', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1, 30)
    await createFilled(c, 'out', 2)
    await pipeline(c.client, true).run()
    await writeEach(c, 't', 1, 30)
    await c.admin.resetOffsets('g', 'latest')
    await c.admin.resetOffsets('g', { offset: 30 })
    await pipeline(c.client, true).run()
    await assertOnce(c, 1, 60)
    await c.admin.deleteTopic('out')
    await createFilled(c, 'out', 2)
    await c.admin.resetOffsets('g', 'earliest')
    await pipeline(c.client, true).run()
    await assertOnce(c, 1, 60)
  }))

test('a pipeline whose group was deleted fails at every start, until it is reset past its outputs', () =>
  withTopic({ records: 10 }, async (c) => {
    await createFilled(c, 'out', 3)
    await start(c.client, copy).run()
    await c.admin.deleteGroup('g')
    await writeEach(c, 't', 1, 5)
    const error = { ...REPLAY, detail: { topic: 't', partition: 0, offset: 10 } }
    for (let run = 0; run < 2; run++) await assert.rejects(start(c.client, copy).run(), error)
    await c.admin.resetOffsets('g', { offset: 10 }, { topic: 't' })
    await start(c.client, copy).run()
    assert.equal((await values(c, 'out')).length, 15)
  }))
