// The `make cluster-test-NAME` targets select these tests by the first word of their names.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbered } from '../../support/walrus.ts'
import { IDS, type WalrusNodes, withNodes } from './walrus-nodes.ts'

const SMALL_SEGMENTS = { WALRUS_MAX_SEGMENT_ENTRIES: '10', WALRUS_MONITOR_CHECK_MS: '100' }
const ENTRIES = numbered('OK ', 60)

const times = (count: number, text: string): string[] => Array<string>(count).fill(text)

/** Writes 60 entries through all nodes in turn and checks the segments. */
async function fill(nodes: WalrusNodes): Promise<void> {
  for (const [i, command] of ['REGISTER t', ...numbered('PUT t ', 60)].entries()) {
    assert.deepEqual(await nodes.send(1 + (i % 3), command), ['OK'])
  }
  const state = JSON.parse((await nodes.send(1, 'STATE t')).join())
  assert.deepEqual(new Set(Object.values(state.segment_leaders)), new Set(IDS))
  assert.equal(Math.max(...Object.values<number>(state.sealed_segments)), 10)
}

test('rollover: all nodes lead segments, and entries keep their order', () =>
  withNodes(SMALL_SEGMENTS, async (nodes) => {
    await fill(nodes)
    assert.deepEqual(await nodes.send(2, ...times(61, 'GET t')), [...ENTRIES, 'EMPTY'])
  }))

test('resilience: entries survive kill -9 of the leader, which then rejoins', () =>
  withNodes(SMALL_SEGMENTS, async (nodes) => {
    await fill(nodes)
    const [, state = ''] = await nodes.send(1, 'PUT t open', 'STATE t')
    const leader: number = JSON.parse(state).leader_node
    const other = 1 + (leader % 3)
    await nodes.stop('SIGKILL', [leader])
    await nodes.available(other, 2)
    assert.deepEqual(await nodes.send(other, ...times(61, 'GET t'), 'PUT t late'), [
      ...ENTRIES,
      'OK open',
      'OK',
    ])
    await nodes.start([leader])
    await nodes.available()
    assert.deepEqual(await nodes.send(leader, 'GET t', 'GET t'), ['OK late', 'EMPTY'])
  }))

test('recovery: entries and the cursor survive a clean restart and a crash of all nodes', () =>
  withNodes(SMALL_SEGMENTS, async (nodes) => {
    await fill(nodes)
    const read: string[] = []
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      read.push(...(await nodes.send(2, ...times(15, 'GET t'))))
      await nodes.stop(signal)
      await nodes.start()
      await nodes.available()
    }
    read.push(...(await nodes.send(3, ...times(31, 'GET t'))))
    assert.deepEqual(read, [...ENTRIES, 'EMPTY'])
  }))

test('stress: concurrent writers and readers transfer each entry once', () =>
  withNodes({ WALRUS_MAX_SEGMENT_ENTRIES: '5000' }, async (nodes) => {
    const clients = [...IDS, ...IDS, ...IDS]
    const written = await Promise.all(
      clients.map((id, i) => nodes.send(id, ...numbered(`PUT logs ${i}-`, 3000))),
    )
    assert.deepEqual(new Set(written.flat()), new Set(['OK']))
    const read = await Promise.all(clients.map((id) => nodes.send(id, ...times(3000, 'GET logs'))))
    assert.deepEqual(
      read.flat().sort(),
      clients.flatMap((_, i) => numbered(`OK ${i}-`, 3000)).sort(),
    )
    assert.deepEqual(await nodes.send(1, 'GET logs'), ['EMPTY'])
  }))

test('multi-topic: interleaved topics keep their own entries and cursors', () =>
  withNodes(SMALL_SEGMENTS, async (nodes) => {
    const topics = numbered('t', 20)
    const entries = numbered('', 25).flatMap((i) => topics.map((topic) => [topic, `${topic}-${i}`]))
    await Promise.all(
      IDS.map((id) => nodes.send(id, ...topics.map((topic) => `REGISTER ${topic}`))),
    )
    const written = await nodes.send(2, ...entries.map(([topic, value]) => `PUT ${topic} ${value}`))
    assert.deepEqual(new Set(written), new Set(['OK']))
    assert.deepEqual(
      await nodes.send(3, ...entries.map(([topic]) => `GET ${topic}`)),
      entries.map(([, value]) => `OK ${value}`),
    )
  }))

test('multi-topic: 100 clients roll a topic each at the same time without a time-out', () =>
  withNodes(SMALL_SEGMENTS, async (nodes) => {
    const answers = await Promise.all(
      numbered('t', 100).map(async (topic, i) => {
        const id = 1 + (i % 3)
        const registered = await nodes.send(id, `REGISTER ${topic}`)
        return [...registered, ...(await nodes.sendInTurn(id, numbered(`PUT ${topic} `, 50)))]
      }),
    )
    assert.deepEqual(
      answers.flat().filter((answer) => answer !== 'OK'),
      [],
    )
  }))
