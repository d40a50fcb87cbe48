// Every operation of every listener at its largest, pipelined and unread, against a broker with the
// least memory that the sizing page allows. The sample sends several operations at a time, on a few
// connections each; the soak run sends each alone, on many.
//
// EASTGUARD_LOADS=<regular expression> runs the matching operations alone and prints their figures.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SOAK } from '../../support/seed-count.ts'
import { inTempDir } from '../../unit/ports/support.ts'
import { type Fixture, MEMORY_BYTES, MIB, peakResidentBytes, startFixture } from './fixture.ts'
import { Flood, type Load, untilReleased, useHonestly } from './flood.ts'
import { kafkaLoads } from './kafka-loads.ts'
import { nativeLoads } from './native-loads.ts'
import { httpLoads, walrusLoads } from './text-loads.ts'

const ONLY = process.env['EASTGUARD_LOADS']
const IS_ALONE = SOAK || ONLY !== undefined
const LOADS_AT_ONCE = IS_ALONE ? 1 : 24
const CONNECTIONS = IS_ALONE ? 30 : 2
const FLOOD_MS = 1000

async function endure(fixture: Fixture, loads: readonly Load[]): Promise<void> {
  const names = loads.map(({ listener, name }) => `${listener} ${name}`).join('; ')
  const flood = new Flood()
  try {
    for (const load of loads) flood.add(fixture, load, CONNECTIONS)
    await sleep(FLOOD_MS)
    const startMs = performance.now()
    await useHonestly(fixture)
    const servedMs = performance.now() - startMs
    flood.stop()
    await untilReleased(fixture)
    const peak = await peakResidentBytes(fixture)
    const releasedMs = performance.now() - startMs - servedMs
    if (IS_ALONE)
      console.log(
        `${names}: peak ${Math.ceil(peak / MIB)} MiB, served in ${Math.ceil(servedMs)} ms, released in ${Math.ceil(releasedMs)} ms`,
      )
    assert.ok(peak <= MEMORY_BYTES, `the broker has used ${Math.ceil(peak / MIB)} MiB`)
  } catch (cause) {
    throw new Error(`with ${names}\n${fixture.broker.log().slice(-2000)}`, { cause })
  } finally {
    flood.stop()
  }
}

test('a broker stays within memory_bytes and serves others under the largest unread requests', () =>
  inTempDir(async (dataDir) => {
    const fixture = await startFixture(dataDir)
    try {
      const loads = [
        ...nativeLoads(fixture),
        ...kafkaLoads(fixture),
        ...httpLoads(),
        ...walrusLoads(),
      ].filter(({ listener, name }) => new RegExp(ONLY ?? '').test(`${listener} ${name}`))
      for (let at = 0; at < loads.length; at += LOADS_AT_ONCE)
        await endure(fixture, loads.slice(at, at + LOADS_AT_ONCE))
    } finally {
      fixture.broker.child.kill('SIGKILL')
      await fixture.broker.exited
    }
  }))
