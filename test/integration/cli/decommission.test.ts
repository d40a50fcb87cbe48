import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { BrokerConnection } from '../../../src/client/network/connection.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { OPERATION } from '../../../src/wire/native/operations.ts'
import { addUser, login } from '../../support/access.ts'
import { assertEnded, keepWriting, runCli } from '../../support/cli/simulated.ts'
import { SLOW_HEARTBEATS, secured } from '../../support/setups.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'
import { withServers } from '../server/servers.ts'

/** A removed broker stops by itself, as a real one does. */
function setupOf(brokers: number): TestSetup {
  return {
    brokers,
    warmUpMs: 8000,
    prepare(cluster) {
      for (let i = 0; i < brokers; i++) cluster.add({ onRemoved: () => void cluster.stop(i) })
    },
    settings: (broker) => ({
      metadataShards: 2,
      metadataTiming: SLOW_HEARTBEATS,
      displayName: `broker-${broker + 1}`,
      membership: { ...membershipOf([0], 60_000), rackLabel: `zone-${broker + 1}` },
    }),
  }
}

async function rolesOf({ admin }: Cluster): Promise<string[]> {
  return [...new Set((await admin.describeCluster()).brokers.map(({ role }) => role))]
}

async function replicasOf(cluster: Cluster, topic: string): Promise<number[][]> {
  const { ranges } = await cluster.admin.describeTopic(topic)
  const segments = ranges.flatMap((range) => range.segments)
  return segments.map(({ replicas }) => replicas.map((node) => cluster.indexOf(node)))
}

test('the only seed hands over all records under load, though each step is interrupted', () =>
  simulate(setupOf(4), async (cluster) => {
    const checks = [await keepWriting(cluster), await keepWriting(cluster, 1)]
    const [seed = 0] = (await replicasOf(cluster, 'copies-1')).flat()
    const line = `decommission-broker broker-${seed + 1} --yes`
    for (const [step, advice] of [
      ['draining', /was not removed/],
      ['removed', /is removed/],
    ] as const) {
      const interrupt = new AbortController()
      const onNote = (note: string): unknown => note.startsWith(step) && interrupt.abort()
      assertEnded(
        await runCli(cluster, line, { seed, signal: interrupt.signal, onNote }),
        130,
        advice,
      )
    }
    assertEnded(await runCli(cluster, line, { seed }), 0, /is decommissioned/)
    assert.equal(cluster.machine(seed).ready, false)
    for (const verify of checks) await verify()
    const again = await runCli(cluster, `${line} --json`, { seed: (seed + 1) % 4 })
    assertEnded(again, 0, /"role":"removed"/)
  }))

test('leaving too few brokers needs a flag, and is refused if writes would stop', () =>
  simulate(setupOf(3), async (cluster) => {
    const run = (words: string) => runCli(cluster, `decommission-broker ${words} --timeout 60`)
    assertEnded(await run('3 --yes'), 1, /2 running brokers would remain, but the metadata needs 3/)
    const verify = await keepWriting(cluster)
    assertEnded(await run('3 --yes'), 1, /topic copies-3 has replication_factor 3/)
    assertEnded(await run('3 --allow-fewer-replicas'), 2, /add --yes/)
    assertEnded(await run('9 --yes'), 1, /UNKNOWN_BROKER/)
    assert.deepEqual(await rolesOf(cluster), ['member'])
    assertEnded(await run('3 --yes --allow-fewer-replicas'), 0, /can lose no broker/)
    assertEnded(await run('2 --yes --allow-fewer-replicas'), 1, /min_insync_replicas 2/)
    await verify()
    await cluster.admin.alterTopic('copies-3', { minInsyncReplicas: 1 })
    assertEnded(await run('2 --yes --allow-fewer-replicas'), 0, /is decommissioned/)
    assertEnded(await run('1 --yes --allow-fewer-replicas'), 1, /a cluster needs one/)
    await verify()
  }))

test('a dead broker that has the only copy of some records is refused', () =>
  simulate(setupOf(4), async (cluster) => {
    await (await keepWriting(cluster, 1))()
    const [dead = 0] = (await replicasOf(cluster, 'copies-1')).flat()
    cluster.kill(dead)
    // Before and after gossip has declared it dead.
    for (const ms of [100, 15_000]) {
      await cluster.sleep(ms)
      const ran = await runCli(cluster, `decommission-broker ${dead + 1} --yes`, {
        seed: (dead + 1) % 4,
      })
      assertEnded(ran, 1, /is down, and without it .* replication_factor 1/)
    }
    assert.deepEqual(await rolesOf(cluster), ['member'])
  }))

test('a broker that is lost in a power cut keeps its name and zone, and is replaced by that name', () =>
  simulate(setupOf(3), async (cluster) => {
    const verify = await keepWriting(cluster)
    await verify()
    for (const machine of cluster.machines) machine.powerOff()
    await cluster.startAll(2)
    await cluster.start(3)
    assertEnded(await runCli(cluster, 'describe-cluster'), 0, /3 │ broker-3 │ - +│ dead .* zone-3 /)
    assertEnded(await runCli(cluster, 'decommission-broker broker-3 --yes'), 0, /any one broker/)
    for (const replicas of await replicasOf(cluster, 'copies-3'))
      assert.deepEqual(new Set(replicas), new Set([0, 1, 3]))
    await verify()
  }))

test('decommissioning needs the admin grant', () =>
  simulate(setupOf(4), secured(4), async (cluster) => {
    await addUser(cluster, 'reader')
    const client = { credentials: login('reader') }
    assertEnded(
      await runCli(cluster, 'decommission-broker 4 --yes', { client }),
      1,
      /NOT_AUTHORIZED/,
    )
    assert.deepEqual(await rolesOf(cluster), ['member'])
  }))

test('a second run does not take the broker that now has the name or is named like the number', () =>
  simulate(setupOf(4), async (cluster) => {
    const run = (name: string) => runCli(cluster, `decommission-broker ${name} --yes --timeout 60`)
    assertEnded(await run('broker-4'), 0, /broker 4 is decommissioned/)
    await cluster.start(4, { settings: { displayName: 'broker-4' } })
    await cluster.start(5, { settings: { displayName: '4' } })
    assertEnded(await run('4'), 0, /broker 4 is decommissioned/)
    assertEnded(await run('broker-4'), 2, /brokers 4 and 5 are both named broker-4/)
    assert.deepEqual(await rolesOf(cluster), ['member'])
  }))

test('a removed broker that stopped with the only copy of some records is not decommissioned', () =>
  simulate(setupOf(4), async (cluster) => {
    const verify = await keepWriting(cluster, 1)
    await verify()
    const [holder = 0] = (await replicasOf(cluster, 'copies-1')).flat()
    const run = (line: string) => runCli(cluster, line, { seed: (holder + 1) % 4 })
    await cluster.stop(holder)
    assertEnded(await run(`remove-broker ${holder + 1} --yes`), 0, /permanently removed/)
    const line = `decommission-broker ${holder + 1}`
    assertEnded(await run(`${line} --timeout 30`), 1, /have not taken over.*keep its disk/s)
    await cluster.start(holder)
    assertEnded(await run(line), 0, /is decommissioned/)
    await verify()
  }))

test('--allow-fewer-replicas still waits for the copies that the remaining brokers can make', () =>
  simulate(setupOf(3), async (cluster) => {
    await (await keepWriting(cluster, 2))()
    const [gone = 0] = (await replicasOf(cluster, 'copies-2')).flat()
    await cluster.stop(gone)
    const line = `decommission-broker ${gone + 1} --yes --allow-fewer-replicas`
    assertEnded(await runCli(cluster, line, { seed: (gone + 1) % 3 }), 0, /is decommissioned/)
    assert.equal((await cluster.admin.describeCluster()).underReplicated, 0)
  }))

test('a dead broker is decommissioned although no other can take its replicas', () =>
  simulate(setupOf(3), async (cluster) => {
    const verify = await keepWriting(cluster)
    cluster.kill(2)
    await cluster.sleep(15_000)
    const line = 'decommission-broker 3 --yes --allow-fewer-replicas --timeout 60'
    assertEnded(await runCli(cluster, line), 0, /is decommissioned/)
    await verify()
  }))

test('a broker is removed although the first request to drain it got no answer [long]', () =>
  simulate(setupOf(4), async (cluster) => {
    const { prototype } = BrokerConnection
    const request = Reflect.get(prototype, 'request')
    let requests = 0
    const lossy: typeof request = async function (this: BrokerConnection, message, ...rest) {
      const response = await request.bind(this)(message, ...rest)
      if (message.operation !== OPERATION.DRAIN_BROKER || requests++ > 0) return response
      throw new EastGuardError('CONNECTION_LOST', 'the connection was lost before the answer')
    }
    const mocked = mock.method(prototype, 'request', lossy)
    try {
      assertEnded(await runCli(cluster, 'decommission-broker broker-4 --yes'), 0, /decommissioned/)
      assert.equal(requests, 2)
    } finally {
      mocked.mock.restore()
    }
  }))

test('of two of four servers that are decommissioned at once, one is refused before it drains', () =>
  withServers([1, 1, 2, 2], {}, async (servers, cluster) => {
    const verify = await keepWriting(cluster)
    const run = (server: number, seed: number) =>
      runCli(cluster, `decommission-broker b${server + 1} --yes --timeout 60`, {
        seed,
        // A simulated server of several cores does not stop by itself.
        onNote: (note) => note.startsWith('removed') && void servers.at(server).stop(),
      })
    const runs = await Promise.all([run(2, 0), run(3, 1)])
    const [first, second] = runs.sort((a, b) => a.code - b.code)
    assertEnded(
      second,
      1,
      /^INVALID_ARGUMENT: .* 2 running servers would remain.*; server b. .* is already draining/,
    )
    assertEnded(first, 0, /is decommissioned/)
    for (const { replicas } of await servers.segments('copies-3')) assert.equal(replicas.length, 3)
    await verify()
  }))

for (const [brokers, flags] of [
  [5, '--yes'],
  [4, '--yes --allow-fewer-replicas'],
] as const) {
  test(`two of ${brokers} brokers can be decommissioned at once with ${flags} [long]`, () =>
    simulate(setupOf(brokers), async (cluster) => {
      const verify = await keepWriting(cluster)
      const runs = [3, 4].map((n) =>
        runCli(cluster, `decommission-broker ${n} ${flags} --timeout 90`),
      )
      for (const ran of await Promise.all(runs)) assertEnded(ran, 0, /is decommissioned/)
      await verify()
    }))
}

test('a drain that began during the question is noticed', () =>
  simulate(setupOf(4), async (cluster) => {
    const confirm = async (): Promise<boolean> =>
      (await runCli(cluster, 'drain-broker 3')).code === 0
    const refused = await runCli(cluster, 'decommission-broker 4 --timeout 60', { confirm })
    assertEnded(refused, 1, /broker 3 is already draining/)
    assert.doesNotMatch(refused.err, /draining broker 4/)
  }))

test('the loss of a zone is stated before the question, which is repeated if it arises meanwhile', () =>
  simulate(
    setupOf(5),
    {
      settings: (broker) => ({
        membership: { ...membershipOf([0], 60_000), rackLabel: `zone-${broker % 3}` },
      }),
    },
    async (cluster) => {
      const dialogue = async (
        line: string,
        ...answers: (() => Promise<boolean>)[]
      ): Promise<string> => {
        let text = ''
        await runCli(cluster, line, {
          onNote: (note) => (text += note),
          async confirm() {
            text += 'question\n'
            return (await answers.shift()?.()) ?? false
          },
        })
        return text
      }
      for (const command of ['decommission-broker', 'remove-broker'])
        assert.match(
          await dialogue(`${command} 3`),
          /zone 'zone-2' has no running broker, which leaves 2 zones, too few.*question/s,
        )
      assert.deepEqual(await rolesOf(cluster), ['member'])
      const drainOther = async (): Promise<boolean> =>
        (await runCli(cluster, 'drain-broker 5')).code === 0
      assert.match(
        await dialogue('decommission-broker 2', drainOther),
        /^question\n.*zone 'zone-1' has no .*\nquestion\n.*nothing was changed/,
      )
    },
  ))
