// Backups and verifications whose broker is lost while they run. restore.test.ts has the restores.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { CLIENT_PORT } from '../../../src/sim/settings.ts'
import { simulate } from '../../support/simulate.ts'
import { backupIds, logText, restartAll } from './keep-support.ts'
import { OBJECT_STORE, valuesOf, withStore, writeRounds } from './support.ts'

/** The collector removes no pin within these tests, so the jobs must do it. */
const SETUP = {
  settings: {
    objectStore: { ...OBJECT_STORE, abandonedMs: 3_600_000 },
    retentionCheckMs: 500,
    defaultReplicationFactor: 3,
  },
  warmUpMs: 3000,
}

async function prepare(c: Cluster): Promise<string[]> {
  await c.admin.createTopic('t', { policy: { partitions: 2 } })
  const values = await writeRounds(c, 't', 1)
  c.store.faults.latencyMs = [50, 100]
  return values
}

/** Resolves with the broker of the first pin, at the first change of the store that matches. */
function jobReaches(c: Cluster, moment: RegExp): Promise<number> {
  let nodeId: string | undefined
  return new Promise((resolve) =>
    c.store.observe((change) => {
      if (change.kind === 'put' && change.key.startsWith('pins/'))
        nodeId ??= /"broker":"(\w+)"/.exec(Buffer.from(change.bytes).toString())?.[1]
      if (moment.test(`${change.kind} ${change.key}`)) resolve(c.indexOf(nodeId))
    }),
  )
}

async function assertOnlyBackup(c: Cluster, id: string, values: string[]): Promise<void> {
  assert.deepEqual(await backupIds(c), [id])
  assert.deepEqual(c.store.keys('pins/'), [])
  await c.until('the pages of the other attempts are gone', () =>
    c.store.keys('backups/').every((key) => key.includes(id) || key.endsWith('/manifest')),
  )
  await c.admin.restore({ topic: 't', newName: 'copy', replicationFactor: 2 })
  assert.deepEqual(await valuesOf(c.client, 'copy'), values)
}

const LOSSES = {
  restarts: (c: Cluster, broker: number) => c.stop(broker).then(() => c.start(broker, SETUP)),
  'crashes and returns': (c: Cluster, broker: number) => {
    c.kill(broker)
    return c.start(broker, SETUP)
  },
  'dies for good': async (c: Cluster, broker: number) => c.kill(broker),
}

for (const [loss, when, moment] of [
  ['restarts', 'at its start', /^put pins/],
  ['dies for good', 'after a page [long]', /^put .*\.topics$/],
  ['crashes and returns', 'after the manifest [long]', /^put .*manifest$/],
  ['crashes and returns', 'before the client has the result [long]', /^remove pins/],
] as const) {
  test(`a backup is stored once if its broker ${loss} ${when}`, () =>
    simulate(SETUP, async (c) => {
      const values = await prepare(c)
      const lost = jobReaches(c, moment).then((broker) => LOSSES[loss](c, broker))
      const { backupId, isConsistent, topicsDone } = await c.admin.backup()
      await lost
      assert.deepEqual([isConsistent, topicsDone], [true, 1])
      await assertOnlyBackup(c, backupId, values)
    }))
}

test('a broker that was paused during a backup stores no second one when it resumes [long]', () =>
  simulate(SETUP, async (c) => {
    const values = await prepare(c)
    const backup = c.admin.backup({ timeoutMs: 10_000 })
    const machine = c.machine(await jobReaches(c, /^put .*verified$/))
    machine.pause(120_000, true)
    const { backupId } = await backup
    machine.clearFaults()
    await c.until('both jobs have ended', () => logText(c).match(/a backup has f/g)?.length === 2)
    await assertOnlyBackup(c, backupId, values)
  }))

for (const ignoresConditions of [false, true]) {
  test(`brokers that get the same start at once report one backup, if the store ${ignoresConditions ? 'ignores' : 'honours'} conditions [long]`, () =>
    simulate(SETUP, async (c) => {
      const values = await prepare(c)
      c.store.faults.ignoresConditions = ignoresConditions
      // With equal random bytes, the clients choose the same token.
      const ports = {
        ...c.ports,
        random: { ...c.ports.random, bytes: (n: number) => new Uint8Array(n) },
      }
      const results = await Promise.all(
        c.machines.map(({ host }) =>
          c
            .connect({ seeds: [`${host}:${CLIENT_PORT}`] }, ports)
            .admin()
            .backup(),
        ),
      )
      assert.equal(new Set(results.map(({ broker }) => broker)).size, 3)
      const [id = ''] = await backupIds(c)
      for (const { backupId } of results) assert.equal(backupId, id)
      await assertOnlyBackup(c, id, values)
    }))
}

test('the next leader takes a scheduled backup whose broker has died [long]', () =>
  simulate(withStore(), async (c) => {
    await prepare(c)
    const reached = jobReaches(c, /^put .*users$/)
    await restartAll(c, { backupIntervalMs: 3_600_000 })
    c.kill(await reached)
    assert.deepEqual(
      c.store.keys('backups/').filter((key) => key.endsWith('/manifest')),
      [],
    )
    await c.until('a backup exists', async () => (await backupIds(c)).length > 0, 60_000)
    await c.until('the pin has expired', () => c.store.keys('pins/').length === 0, 60_000)
    assert.equal((await backupIds(c)).length, 1)
  }))

test('a verification completes and leaves no pin if its broker dies [long]', () =>
  simulate(SETUP, async (c) => {
    await prepare(c)
    const { backupId } = await c.admin.backup()
    void jobReaches(c, /^put pins/).then((broker) => c.kill(broker))
    assert.equal((await c.admin.verifyBackup({ timeoutMs: 10_000 })).backupId, backupId)
    assert.deepEqual(c.store.keys('pins/'), [])
  }))
