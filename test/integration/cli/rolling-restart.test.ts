import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import type { CommandContext } from '../../../src/cli/context.ts'
import { ClusterAdmin } from '../../../src/client/admin/admin.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login } from '../../support/access.ts'
import { assertEnded, keepWriting, runCli } from '../../support/cli/simulated.ts'
import { SLOW_HEARTBEATS, secured } from '../../support/setups.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'

const SETUP: TestSetup = {
  warmUpMs: 8000,
  settings: (broker) => ({
    metadataShards: 2,
    metadataTiming: SLOW_HEARTBEATS,
    displayName: `broker-${broker + 1}`,
  }),
}
const RESTART = 'rolling-restart --exec restart'

interface Operator extends Pick<CommandContext, 'runOperatorCommand'> {
  /** The names for which the command ran. */
  readonly names: string[]
}

/** Its command fails unless every broker is up and has caught up. */
function operatorOf(
  cluster: Cluster,
  act: (broker: number, signal: AbortSignal) => unknown = (broker) => cluster.start(broker),
): Operator {
  const names: string[] = []
  return {
    names,
    async runOperatorCommand(command, variables, signal) {
      assert.equal(command, 'restart')
      names.push(variables['BROKER_NAME'] ?? '')
      for (const { ready, notCaughtUp } of cluster.machines) assert.ok(ready && !notCaughtUp)
      const fault = await act(cluster.indexOf(variables['BROKER_NODE_ID']), signal)
      return typeof fault === 'string' ? fault : undefined
    },
  }
}

test('each broker restarts once under load, the only seed included, with a command that returns early', () =>
  simulate(SETUP, async (cluster) => {
    const verify = await keepWriting(cluster)
    const operator = operatorOf(cluster, (broker) => {
      void cluster.sleep(3000).then(() => cluster.machine(broker).stop(6000))
    })
    assertEnded(await runCli(cluster, RESTART, operator), 0, /^restarted 3 brokers/)
    const boots = (await cluster.admin.describeProcesses()).map(({ process }) => process?.boot)
    assert.deepEqual(boots, [2, 2, 2])
    await verify()
  }))

test('after an interruption, the brokers that were not restarted come first', () =>
  simulate(SETUP, { warmUpMs: 30_000 }, async (cluster) => {
    const interrupt = new AbortController()
    const operator = operatorOf(cluster)
    const first = await runCli(cluster, `${RESTART} 1 2 3`, {
      ...operator,
      signal: interrupt.signal,
      onNote: (line) => line.includes('[2/3]') && interrupt.abort(),
    })
    assertEnded(first, 130, /run 'rolling-restart 2 3'/)
    assertEnded(await runCli(cluster, 'rolling-restart --dry-run'), 0, /(.*\n){2}.*broker-1/)
    const second = await runCli(cluster, `${RESTART} --min-uptime 25s --json`, operator)
    assert.equal(JSON.parse(second.out).skipped[0].display_name, 'broker-1')
    assert.deepEqual(operator.names.sort(), ['broker-1', 'broker-2', 'broker-3'])
  }))

test('a command that fails, hangs, does nothing or only stops the broker ends the run', () =>
  simulate(SETUP, async (cluster) => {
    const cases: [Parameters<typeof operatorOf>[1], RegExp][] = [
      [() => 'exited with code 7', /the command for broker 1 \(broker-1\) exited with code 7/],
      [(_, signal) => once(signal, 'abort'), /was ended after 10 s/],
      [() => {}, /10 s later broker 1 \(broker-1\) is still the same process/],
      [() => cluster.start(2), /is still the same process/],
      [(broker) => cluster.stop(broker), /has not returned within 10 s: broker 1 was stopped/],
    ]
    for (const [act, message] of cases) {
      const operator = operatorOf(cluster, act)
      const ran = await runCli(cluster, `${RESTART} 1 2 --timeout 10 --json`, operator)
      assertEnded(ran, 1, message)
      assert.deepEqual(JSON.parse(ran.err).error.detail, { restarted: [], remaining: [1, 2] })
      assert.deepEqual(operator.names, ['broker-1'])
    }
    const again = await runCli(cluster, `${RESTART} 2 --timeout 5 --allow-downtime`, { seed: 1 })
    assertEnded(again, 1, /within 5 s: broker 1 was stopped/)
  }))

test('no broker is stopped just after another has crashed', () =>
  simulate(SETUP, async (cluster) => {
    const operator = operatorOf(cluster)
    const ran = await runCli(cluster, `${RESTART} 1 2 --timeout 15`, {
      ...operator,
      onNote: (line) => line.includes('has caught up') && cluster.kill(2),
    })
    assertEnded(ran, 1, /did not become safe to stop broker 2.*broker 3 is dead/)
    assert.match(ran.err, /waiting until it is safe to stop broker 2 \(broker-2\): /)
    assert.deepEqual(operator.names, ['broker-1'])
  }))

test('a broker that has not registered yet is waited for, and is then part of the plan', () =>
  simulate(SETUP, async (cluster) => {
    const starting = cluster.start(3)
    cluster.machine(3).slowDown(50, 5000)
    await cluster.until(async () => (await cluster.admin.describeCluster()).brokers.length > 3)
    cluster.machine(3).pause(400, false)
    const [described, planned] = await Promise.all([
      runCli(cluster, 'describe-cluster'),
      runCli(cluster, 'rolling-restart --dry-run'),
      starting,
    ])
    assertEnded(described, 0, /not settled: broker broker-4 is still joining/)
    assertEnded(planned, 0, /would restart broker 4 \(broker-4\)/)
  }))

test('a topic with one replica is refused before any restart, unless it is accepted', () =>
  simulate(SETUP, async (cluster) => {
    const verify = await keepWriting(cluster, 1)
    const operator = operatorOf(cluster)
    assertEnded(await runCli(cluster, RESTART, operator), 1, /add --ignore-single-replica/)
    assert.equal(operator.names.length, 0)
    assertEnded(
      await runCli(cluster, `${RESTART} --ignore-single-replica`, operator),
      0,
      /3 brokers/,
    )
    await verify()
  }))

for (const brokers of [1, 2]) {
  test(`a cluster of ${brokers} needs --allow-downtime, and a login but no grant`, () =>
    simulate(SETUP, secured(brokers), async (cluster) => {
      await addUser(cluster, 'operator')
      const verify = await keepWriting(cluster, brokers)
      const options = { ...operatorOf(cluster), client: { credentials: login('operator') } }
      assertEnded(await runCli(cluster, RESTART), 1, /AUTH/)
      assertEnded(await runCli(cluster, RESTART, options), 1, /add --allow-downtime/)
      assertEnded(await runCli(cluster, `${RESTART} --allow-downtime`, options), 0, /restarted/)
      assert.equal(options.names.length, brokers)
      await verify()
    }))
}

test("a broker's name reaches the command unchanged, and the terminal escaped", () => {
  const displayName = '$(exit 1) "\u001b[2J'
  return simulate(SETUP, { brokers: 1, settings: { displayName } }, async (cluster) => {
    const operator = operatorOf(cluster)
    const ran = await runCli(cluster, `${RESTART} --allow-downtime`, operator)
    assertEnded(ran, 0, /\$\(exit 1\)/)
    assert.ok(!ran.err.includes('\u001b'))
    assert.deepEqual(operator.names, [displayName])
  })
})

test('a command that also restarts another server is not run again', () =>
  simulate(SETUP, async (cluster) => {
    const operator = operatorOf(cluster, (broker) =>
      Promise.all([cluster.start(broker), cluster.start((broker + 1) % 3)]),
    )
    const ran = await runCli(cluster, `${RESTART} 1 2 3`, operator)
    assertEnded(ran, 1, /broker 2 \(broker-2\) also restarted/)
    assert.deepEqual(operator.names, ['broker-1'])
  }))

test('of two restarts at once, one is refused and names the other', () =>
  simulate(SETUP, secured(3), async (cluster) => {
    await addUser(cluster, 'ann', { operation: 'admin', resource: 'cluster' })
    const options = { ...operatorOf(cluster), client: { credentials: login('ann') } }
    const runs = await Promise.all([
      runCli(cluster, `${RESTART} 1`, options),
      runCli(cluster, `${RESTART} 2`, { ...options, seed: 1 }),
    ])
    const [first, second] = runs.sort((a, b) => a.code - b.code)
    assertEnded(first, 0, /restarted 1 broker/)
    assertEnded(second, 1, /another rolling restart .*process 7 on ops-1, as user 'ann'/)
    assert.equal(options.names.length, 1)
  }))

test('a user without a grant can restart, and respects the lock, but cannot hold it', () =>
  simulate(SETUP, secured(3), async (cluster) => {
    const app = await addUser(cluster, 'app')
    await assert.rejects(app.admin().lockRestarts({ token: 'a', origin: 'a service' }), {
      code: 'NOT_AUTHORIZED',
    })
    const operator = operatorOf(cluster, async (broker) => {
      assert.equal(await cluster.admin.lockRestarts({ token: 'b', origin: 'a laptop' }), undefined)
      await cluster.start(broker)
    })
    const client = { credentials: login('app') }
    const ran = await runCli(cluster, `${RESTART} 1 2`, { ...operator, client })
    assertEnded(ran, 1, /another rolling restart .*a laptop/)
    assert.deepEqual(operator.names, ['broker-1'])
    await cluster.sleep(60_000)
    const later = await runCli(cluster, `${RESTART} 2`, { ...operatorOf(cluster), client })
    assertEnded(later, 0, /restarted 1 broker/)
    assert.equal(later.err.match(/the restart lock needs the admin grant/g)?.length, 1)
  }))

test('the lock outlasts the restart of every broker, slow commands and a wrong clock', () =>
  simulate(SETUP, async (cluster) => {
    cluster.machine(1).setWall(3_600_000)
    const operator = operatorOf(cluster, async (broker) => {
      await cluster.stop(broker)
      if (broker === 0) await cluster.sleep(70_000)
      await cluster.start(broker)
      assertEnded(await runCli(cluster, RESTART, { seed: broker }), 1, /another rolling restart/)
    })
    assertEnded(await runCli(cluster, RESTART, operator), 0, /restarted 3 brokers/)
  }))

test('the lock of a killed run survives a power cut, allows a dry run, and expires', () =>
  simulate(SETUP, async (cluster) => {
    await cluster.admin.lockRestarts({ token: 'killed', origin: 'a laptop' })
    for (const machine of cluster.machines) machine.powerOff()
    await cluster.startAll()
    assertEnded(await runCli(cluster, 'rolling-restart --dry-run'), 0, /would restart/)
    const refused = await runCli(cluster, RESTART)
    assertEnded(refused, 1, /\(a laptop\)/)
    await cluster.sleep(1000 * Number(/expires in (\d+) s/.exec(refused.err)?.[1]))
    assertEnded(await runCli(cluster, `${RESTART} 1`, operatorOf(cluster)), 0, /restarted 1/)
  }))

test('a run that has lost its lock stops no further server, and leaves the lock to its holder', () =>
  simulate(SETUP, async (cluster) => {
    const operator = operatorOf(cluster, async (broker) => {
      for (const machine of cluster.machines) machine.setWall(120_000)
      await cluster.until(
        async () => !(await cluster.admin.lockRestarts({ token: 'other', origin: 'a laptop' })),
      )
      await cluster.start(broker)
    })
    const ran = await runCli(cluster, `${RESTART} 1 2`, operator)
    assertEnded(ran, 1, /a laptop.*'rolling-restart 2'/s)
    assert.deepEqual(operator.names, ['broker-1'])
    assertEnded(await runCli(cluster, RESTART), 1, /a laptop/)
  }))

test('a cluster below feature level 5 is refused before any server stops', (t) =>
  simulate(SETUP, async (cluster) => {
    t.mock.method(ClusterAdmin.prototype, 'describeUpgrade', async () => ({
      featureLevel: 4,
      brokers: [],
    }))
    const operator = operatorOf(cluster, (broker) => cluster.start(broker))
    for (const command of [RESTART, 'rolling-restart --dry-run'])
      assertEnded(await runCli(cluster, command, operator), 1, /is at level 4.*finalize-upgrade/s)
    assert.deepEqual(operator.names, [])
  }))

for (const brokers of [1, 3]) {
  test(`a full disk does not prevent the restart that cures it, in a cluster of ${brokers}`, () =>
    simulate(SETUP, { brokers }, async (cluster) => {
      cluster.machine(0).setFull(true)
      await cluster.sleep(5000)
      const ran = await runCli(cluster, `${RESTART} 1 --allow-downtime --timeout 60`, {
        async runOperatorCommand() {
          cluster.machine(0).setFull(false)
          await cluster.start(0)
          return undefined
        },
      })
      assertEnded(ran, 0, /restarted 1 broker/)
    }))
}
