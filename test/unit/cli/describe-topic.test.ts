// The output of describe-topic when some brokers are down.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberState } from '../../../src/model/cluster/swim.ts'
import type { RangeView, SegmentView } from '../../../src/model/topic/metadata.ts'
import { Rig } from '../../support/cli/rig.ts'
import { brokerInfo } from '../../support/cli/samples.ts'
import { node } from '../../support/metadata.ts'

const [ONE, TWO, THREE] = [node(1), node(2), node(3)]

function broker(number: number, state: MemberState) {
  return brokerInfo(number, { displayName: `b${number}`, clientPort: 2921, state })
}

function segment(number: number, changes: Partial<SegmentView> = {}): SegmentView {
  const replicas = [2, 1, 3].map(node)
  const sealed = { state: 'sealed', endEntry: 10, digest: 'd1' } as const
  return { segment: number, replicas, firstOffsets: [0], openedAtMs: 0, ...sealed, ...changes }
}

/** How many entries, of a KiB each, a broker has of a segment. */
type Holds = (broker: number, segment: SegmentView) => number | undefined

async function rigWith(
  segments: readonly SegmentView[],
  third: MemberState,
  holds: Holds = (_, { endEntry = 5 }) => endEntry,
): Promise<Rig> {
  const rig = new Rig()
  rig.client.brokers = [broker(1, 'alive'), broker(2, 'alive'), broker(3, third)]
  await rig.run(['create-topic', 't', '3'])
  const topic = rig.client.topics.get('t')
  assert.ok(topic !== undefined)
  const lines = { parents: [], children: [] }
  const range = { range: 0, state: 'active', firstPartition: 0, endPartition: 1, ...lines } as const
  const ranges: RangeView[] = [{ ...range, segments }]
  const policy = { ...topic.policy, replicationFactor: 3 }
  rig.client.topics.set('t', { ...topic, policy, ranges })
  const heldBy = (number: number): SegmentView[] =>
    segments.map((one) => {
      const entries = holds(number, one)
      return entries === undefined ? one : { ...one, held: { entries, bytes: 1024 * entries } }
    })
  const answering = third === 'alive' ? [1, 2, 3] : [1, 2]
  rig.client.replicaViews = (view) =>
    new Map(
      answering.map((n) => [node(n), { ...view, ranges: [{ ...range, segments: heldBy(n) }] }]),
    )
  return rig
}

/** The cells of the segments' rows. */
async function rows(rig: Rig): Promise<string[][]> {
  const ran = await rig.run(['describe-topic', 't'])
  const out = Buffer.from(ran.out, 'latin1').toString()
  const table = out.slice(out.indexOf('│ range │ segment'))
  const lines = table.split('\n').filter((line) => /^│ +0 /.test(line))
  return lines.map((line) =>
    line
      .split('│')
      .slice(2, -1)
      .map((cell) => cell.trim()),
  )
}

function openSegment(number: number): SegmentView {
  const { endEntry: _none, ...rest } = segment(number, { state: 'open', digest: '' })
  return rest
}

test("describe-topic shows each segment's state, size and replicas, leader first", async () => {
  const rig = await rigWith([segment(1), openSegment(2)], 'alive')
  assert.deepEqual(await rows(rig), [
    ['1', 'sealed', '10', '10.0 KiB', '2 1 3'],
    ['2', 'open', '5', '5.0 KiB', '2 1 3'],
  ])
})

test('describe-topic shows a replica on a dead broker as out of sync, and counts those in sync', async () => {
  const rig = await rigWith([segment(1), openSegment(2)], 'dead')
  const [sealed, open] = await rows(rig)
  assert.deepEqual([sealed?.[1], sealed?.at(-1)], ['sealed, 2 of 3 replicas', '2 1 (3)'])
  assert.deepEqual([open?.[1], open?.at(-1)], ['open, 2 of 3 replicas', '2 1 (3)'])
})

test('describe-topic shows a sealed segment without a digest as settling, with or without a tail', async () => {
  const unsettled = segment(1, { digest: '' })
  const rig = await rigWith([unsettled, { ...unsettled, segment: 2, tail: { from: 7 } }], 'alive')
  const [equal, short] = await rows(rig)
  assert.deepEqual([equal?.[1], equal?.at(-1)], ['settling', '2 1 3'])
  assert.deepEqual([short?.[1], short?.at(-1)], ['settling', '2 1 3'])
})

test('describe-topic shows only the newest and the unsettled segments, and all with --json', async () => {
  const many = Array.from({ length: 20 }, (_, i) => segment(i + 1, i === 3 ? { digest: '' } : {}))
  const rig = await rigWith(many, 'alive')
  const shown = (await rows(rig)).map(([number]) => number)
  assert.deepEqual(shown, ['4', '16', '17', '18', '19', '20'])
  assert.match((await rig.run(['describe-topic', 't'])).out, /14 older segments not shown/)
  const { out } = await rig.run(['describe-topic', 't', '--json'])
  const { ranges } = JSON.parse(out) as { ranges: { segments: Record<string, unknown>[] }[] }
  assert.equal(ranges[0]?.segments.length, 20)
  const { settled, in_sync, replicas, held_entries } = ranges[0]?.segments[0] ?? {}
  assert.deepEqual([settled, held_entries], [true, 10])
  assert.deepEqual(
    [replicas, in_sync],
    [
      [TWO, ONE, THREE],
      [TWO, ONE, THREE],
    ],
  )
})

test('describe-topic shows a live replica that lacks entries as out of sync, also in JSON', async () => {
  const segments = [segment(1), segment(2, { digest: '', tail: { from: 7 } }), openSegment(3)]
  const rig = await rigWith(segments, 'alive', (number, { tail }) =>
    number === 3 ? tail?.from : 10,
  )
  assert.deepEqual(
    (await rows(rig)).map((row) => row.at(-1)),
    ['2 1 (3)', '2 1 (3)', '2 1 (3)'],
  )
  const { out } = await rig.run(['describe-topic', 't', '--json'])
  const { ranges } = JSON.parse(out) as { ranges: { segments: { in_sync: string[] }[] }[] }
  assert.deepEqual(
    ranges[0]?.segments.map(({ in_sync }) => in_sync),
    segments.map(() => [TWO, ONE]),
  )
})

test('an empty segment and in-flight writes to an open segment do not count as missing data', async () => {
  const empty = await rigWith(
    [segment(1, { endEntry: 0 }), openSegment(2)],
    'alive',
    () => undefined,
  )
  assert.deepEqual(
    (await rows(empty)).map((row) => row.at(-1)),
    ['2 1 3', '2 1 3'],
  )
  const busy = await rigWith([openSegment(1)], 'alive', (number) => number)
  assert.deepEqual(await rows(busy), [['1', 'open', '3', '3.0 KiB', '2 1 3']])
})

test('describe-topic --json prints the topic without offsets and fails when a leader is unreachable', async () => {
  const rig = await rigWith([openSegment(1)], 'dead')
  rig.client.recordsAway = true
  const { code, out, err } = await rig.run(['describe-topic', 't', '--json'])
  const { topic, offsets } = JSON.parse(out) as Record<string, unknown>
  assert.deepEqual([code, topic, offsets], [1, 't', null])
  assert.match(err, /"CONNECTION_FAILED"/)
})
