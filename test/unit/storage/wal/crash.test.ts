import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { beginRecordLog } from '../../../../src/storage/wal/record-log.ts'
import type { RecordLog } from '../../../../src/storage/wal/types.ts'
import { seedCount } from '../../../support/seed-count.ts'
import {
  beginOptions,
  KIND,
  payloadOf,
  recordsOf,
  recover,
  type World,
  world,
} from '../../../support/storage/logs.ts'
import { CUT, KILL, untilCrash } from '../../../support/storage/until-crash.ts'

// The model that the log must match after every crash.
interface Expected {
  /** Records below it were acknowledged. */
  acknowledged: number
  /** Records below it were stored elsewhere and released. */
  released: number
  /** The payload that was given to each number last; none other may come back under it. */
  readonly given: Map<number, Uint8Array>
}

/** Recovers, compares, "stores elsewhere" what was found and begins a new generation. */
async function reopen(w: World, truth: Expected, note: string): Promise<RecordLog> {
  const found = await recover(w)
  assert.deepEqual(found.lost, [], `${note}: a crash is no damage`)
  const records = await recordsOf(found)
  assert.equal(records.size, found.endLsn - found.firstLsn, `${note}: dense`)
  assert.ok(found.firstLsn <= Math.max(1, truth.released), `${note}: nothing needed was freed`)
  assert.ok(found.endLsn >= truth.acknowledged, `${note}: the acknowledged is there`)
  for (const [lsn, payload] of records) {
    assert.deepEqual(payload, truth.given.get(lsn), `${note}: record ${lsn} is what was written`)
  }
  // Stored elsewhere before the new generation begins, so that its header, on disk although the beginning died, may say so.
  truth.released = found.endLsn
  const log = await beginRecordLog(found, beginOptions(w))
  truth.acknowledged = found.endLsn
  return log
}

async function work(w: World, log: RecordLog, truth: Expected, chance: Prng): Promise<void> {
  for (let step = 0; step < 60; step++) {
    const burst = 1 + chance.below(8)
    for (let i = 0; i < burst; i++) {
      const payload = payloadOf(log.nextLsn, chance, chance.below(6) === 0 ? 9000 : 500)
      truth.given.set(log.nextLsn, payload)
      log.append(KIND, payload)
    }
    const end = log.nextLsn
    const synced = log.sync().then(() => {
      truth.acknowledged = Math.max(truth.acknowledged, end)
    })
    if (chance.below(3) === 0) await synced
    else synced.catch(() => {})
    if (chance.below(4) === 0) w.clock.advance(25)
    if (chance.below(5) === 0) {
      truth.released = truth.acknowledged
      log.releaseBelow(truth.acknowledged)
    }
  }
  await log.close()
}

async function lifeAndDeath(seed: number): Promise<void> {
  const chance = prng(seed)
  const w = world(seed)
  const truth: Expected = { acknowledged: 1, released: 1, given: new Map() }
  for (let round = 0; round < 6; round++) {
    const note = `seed ${seed} round ${round}`
    const at = w.disk.operations + 1 + chance.below(round % 2 === 0 ? 300 : 30)
    // A kill may be followed by a power cut before anything is synced again.
    await untilCrash(w.disk, at, chance.below(3) === 0 ? KILL : CUT, async () => {
      await work(w, await reopen(w, truth, note), truth, chance)
    })
  }
  await reopen(w, truth, `seed ${seed} end`)
}

test('a torn last WAL write is not damage: acknowledged records survive and none are invented', async () => {
  for (let seed = 1; seed <= seedCount(400); seed++) await lifeAndDeath(seed)
})

test('the WAL loses nothing after a crash at any operation and again in recovery', async () => {
  for (let at = 1; ; at++) {
    const w = world(at)
    const truth: Expected = { acknowledged: 1, released: 1, given: new Map() }
    const finished = await untilCrash(w.disk, at, CUT, async () => {
      await work(w, await reopen(w, truth, 'start'), truth, prng(4))
      return true
    })
    if (finished === true) break
    // The recovery dies as well, somewhere.
    const again = w.disk.operations + 1 + prng(at).below(40)
    await untilCrash(w.disk, again, CUT, () => reopen(w, truth, `operation ${at}, again`))
    await reopen(w, truth, `operation ${at}`)
  }
})
