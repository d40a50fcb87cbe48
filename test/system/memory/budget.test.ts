// Every operation of every listener at its largest, pipelined and unread, against a broker with the
// least memory that the sizing page allows. `make test` sends a sample; the soak run has more
// variants and more connections.
//
// EASTGUARD_LOADS=<regular expression> sends each matching load alone and prints its figures.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SOAK } from '../../support/seed-count.ts'
import { inTempDir } from '../../support/virtual-time.ts'
import {
  type Fixture,
  MEMORY_BYTES,
  MIB,
  peakResidentBytes,
  startFixture,
  unstarvedMs,
} from './fixture.ts'
import { Flood, type Load, untilReleased, useHonestly } from './flood.ts'
import { kafkaLoads } from './kafka-loads.ts'
import { nativeLoads } from './native-loads.ts'
import { httpLoads, walrusLoads } from './text-loads.ts'

const ONLY = process.env['EASTGUARD_LOADS']
const LOADS_AT_ONCE = ONLY !== undefined ? 1 : SOAK ? 4 : 16
const CONNECTIONS = ONLY !== undefined ? 30 : SOAK ? 3 : 1
const FLOOD_MS = 500
/** For a new client's health check, connection, write and read together. */
const SERVED_MS_MAX = 10_000
const SAMPLE_STEP = 12
/** Small requests with large responses, and the connections on which to send each. */
const CROWDS = {
  'kafka Fetch, records': 90,
  'native FETCH, records': 90,
  'native CONSUME, records': 10,
  'native DESCRIBE_TOPICS, one name': 30,
  'http /main.js, short': 20,
  'http /metrics, short': 20,
  'http read, full': 100,
}

function titleOf({ listener, name }: Load): string {
  return `${listener} ${name}`
}

async function endure(
  fixture: Fixture,
  loads: readonly Load[],
  connections: number,
): Promise<void> {
  const titles = loads.map(titleOf).join('; ')
  const flood = new Flood()
  try {
    for (const load of loads) flood.add(fixture, load, connections)
    await sleep(FLOOD_MS)
    const startMs = unstarvedMs(fixture)
    await useHonestly(fixture)
    const servedMs = Math.ceil(unstarvedMs(fixture) - startMs)
    flood.stop()
    await untilReleased(fixture)
    const peakMib = Math.ceil((await peakResidentBytes(fixture)) / MIB)
    console.log(`${titles.slice(0, 60)}: peak so far ${peakMib} MiB, served in ${servedMs} ms`)
    assert.ok(peakMib * MIB <= MEMORY_BYTES, `the broker has used ${peakMib} MiB`)
    assert.ok(servedMs <= SERVED_MS_MAX, `another client waited ${servedMs} ms`)
  } catch (cause) {
    throw new Error(`with ${titles}\n${fixture.broker.log().slice(-2000)}`, { cause })
  } finally {
    flood.stop()
  }
}

const TITLE = 'a broker stays within memory_bytes and serves others within 10 s'
test(`${TITLE} under a sample of the largest unread requests`, () => endureAll(true))
test(`${TITLE} under the other largest unread requests [long]`, () => endureAll(false))

function endureAll(isSample: boolean): Promise<void> {
  return inTempDir(async (dataDir) => {
    const fixture = await startFixture(dataDir)
    try {
      const all = [
        ...nativeLoads(fixture),
        ...kafkaLoads(fixture),
        ...httpLoads(),
        ...walrusLoads(),
      ]
      const loads = all
        .filter((load) =>
          ONLY === undefined ? SOAK || load.isExtra !== true : new RegExp(ONLY).test(titleOf(load)),
        )
        .filter((_, i) => (i % SAMPLE_STEP === 0) === isSample)
      for (let at = 0; at < loads.length; at += LOADS_AT_ONCE)
        await endure(fixture, loads.slice(at, at + LOADS_AT_ONCE), CONNECTIONS)
      const crowds = ONLY === undefined ? Object.entries(CROWDS) : []
      for (const [title, connections] of isSample ? crowds.slice(0, 1) : crowds.slice(1)) {
        const load = all.find((each) => titleOf(each) === title) ?? assert.fail(`no load ${title}`)
        await endure(fixture, [load], connections)
      }
    } finally {
      fixture.broker.child.kill('SIGKILL')
      await fixture.broker.exited
    }
  })
}
