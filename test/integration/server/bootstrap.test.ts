// Forming a cluster, rejoining it and meeting another one, with whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import type { Admin } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { Machine } from '../../../src/sim/machine.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { seedCount } from '../../support/seed-count.ts'
import { driven } from '../../support/virtual-time.ts'

const ALL = [0, 1, 2]
const NEVER_MS = 1e9

class Lab {
  readonly world: World
  readonly violations: string[] = []
  private readonly lines: string[] = []

  constructor(seed: number) {
    this.world = simWorld(seed)
  }

  /** Starts a broker at address number `at`, on an empty disk or on that of `from`. */
  start(at: number, seeds: readonly number[], from?: Machine): Machine {
    const machine = new Machine(
      this.world,
      { host: brokerHost(at), settings: () => settingsOf(at, seeds), startMsMax: NEVER_MS },
      { trace: (line) => this.lines.push(line), violation: (what) => this.violations.push(what) },
    )
    if (from !== undefined) machine.disk = from.disk
    machine.start()
    return machine
  }

  async cluster(): Promise<readonly [Machine, Machine, Machine]> {
    const all = [this.start(0, ALL), this.start(1, ALL), this.start(2, ALL)] as const
    await this.ready(...all)
    await this.admin(0).createTopic('orders')
    await this.sleep(8000)
    return all
  }

  admin(at: number): Admin {
    const { host, clientPort } = settingsOf(at, [])
    const { ports } = this.world.process('client')
    return new EastGuardClient({ seeds: [`${host}:${clientPort}`] }, ports).admin()
  }

  logged(text: string): number {
    return this.lines.filter((line) => line.includes(text)).length
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.world.clock.after(ms, resolve)
    })
  }

  async until(condition: () => boolean): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += 10) {
      if (waitedMs > 30_000) assert.fail(`timed out:\n${this.lines.slice(-20).join('\n')}`)
      await this.sleep(10)
    }
  }

  ready(...machines: readonly Machine[]): Promise<void> {
    return this.until(() => machines.every(({ ready }) => ready))
  }
}

function settingsOf(at: number, seeds: readonly number[]): ServerSettings {
  const membership = membershipOf(seeds, 60_000)
  return { ...brokerSettings(brokerHost(at), SIZES), metadataShards: 4, membership }
}

function kill(...machines: readonly Machine[]): void {
  for (const machine of machines) machine.kill({ keepUnsynced: true }, NEVER_MS, 'is killed')
}

function scenario(name: string, body: (lab: Lab) => Promise<void>, seed = 1): void {
  test(name, async () => {
    const lab = new Lab(seed)
    await driven(lab.world.clock, () => body(lab))
    assert.deepEqual(
      lab.violations.filter((what) => !what.includes('CLUSTER_MISMATCH')),
      [],
    )
  })
}

const FOUNDED = 'a new cluster was founded'

scenario('empty brokers wait for every seed, then become ready together', async (lab) => {
  const all = [lab.start(0, [2, 1, 0]), lab.start(1, [1, 0, 2, 2])]
  await lab.sleep(30_000)
  assert.equal(lab.logged(FOUNDED), 0)
  all.push(lab.start(2, ALL))
  const begun = lab.world.clock.monotonic()
  await lab.until(() => all.some(({ ready }) => ready))
  const { brokers } = await lab.admin(all.findIndex(({ ready }) => ready)).describeCluster()
  assert.deepEqual(
    brokers.map(({ nodeNumber }) => nodeNumber),
    [1, 2, 3],
  )
  await lab.ready(...all)
  assert.ok(lab.world.clock.monotonic() - begun < 3000)
  assert.equal(lab.logged(FOUNDED), 1)
})

for (let seed = 1; seed <= seedCount(12, 3); seed++) {
  const body = async (lab: Lab): Promise<void> => {
    const chance = prng(seed)
    const seeds = [0, 1, 2, 3, 4].slice(0, 2 + (seed % 4))
    const all = seeds.map((at) => lab.start(at, seeds))
    const any = (): number => chance.below(all.length)
    for (let step = 0; step < 6; step++) {
      await lab.sleep(chance.below(400))
      lab.world.network.calm()
      const [from, to] = [brokerHost(any()), brokerHost(any())]
      if (from !== to && chance.below(2) === 0) lab.world.network.cut(from, to)
      else all[any()]?.kill({ keepUnsynced: false }, chance.below(300), 'loses power')
    }
    lab.world.network.calm()
    await lab.ready(...all)
    assert.equal(new Set(all.map(({ clusterId }) => clusterId)).size, 1)
  }
  scenario(`one cluster forms despite crashes and partitions (seed ${seed})`, body, seed)
}

scenario('different seed lists form no cluster, and the log says why', async (lab) => {
  lab.start(0, [0, 1])
  lab.start(1, ALL)
  await lab.sleep(20_000)
  assert.equal(lab.logged(FOUNDED), 0)
  assert.equal(lab.logged('has a different seed list'), 2)
})

scenario('a first broker with a wiped disk waits for its cluster and rejoins it', async (lab) => {
  const [a, b, c] = await lab.cluster()
  kill(a, b, c)
  const wiped = lab.start(0, ALL)
  await lab.sleep(30_000)
  assert.equal(wiped.ready, false)
  b.start()
  c.start()
  await lab.ready(wiped, b, c)
  assert.equal(wiped.clusterId, a.clusterId)
  assert.deepEqual(await lab.admin(0).listTopics(), ['orders'])
})

scenario('a majority of brokers with wiped disks does not form a second cluster', async (lab) => {
  const [a, b, c] = await lab.cluster()
  kill(a, b, c)
  lab.start(0, ALL)
  lab.start(1, ALL)
  await lab.sleep(20_000)
  c.start()
  await lab.sleep(10_000)
  assert.equal(lab.logged(FOUNDED), 1)
})

scenario('a lone broker with topics ignores a cluster that probes its address', async (lab) => {
  const lone = lab.start(3, [])
  const [, , c] = await lab.cluster()
  await lab.admin(3).createTopic('mine')
  kill(lone, c)
  const moved = lab.start(2, [], lone)
  // The first probes arrive before the metadata is loaded.
  lone.slowDown(200, 10_000)
  await lab.sleep(30_000)
  assert.equal(lab.logged('the broker stops'), 0)
  assert.equal(lab.logged('another cluster is ignored'), 1)
  assert.equal(moved.clusterId, lone.clusterId)
  assert.deepEqual(await lab.admin(2).listTopics(), ['mine'])
  assert.deepEqual(await lab.admin(0).listTopics(), ['orders'])
})

scenario('a lone broker without topics stops when a cluster probes its address', async (lab) => {
  const [a] = await lab.cluster()
  kill(a)
  lab.start(0, []).slowDown(200, 10_000)
  await lab.until(() => lab.logged('CLUSTER_MISMATCH') > 0)
})

scenario('a lone broker with topics stops when its seeds are in another cluster', async (lab) => {
  const lone = lab.start(3, [])
  await lab.cluster()
  await lab.admin(3).createTopic('mine')
  kill(lone)
  lab.start(3, ALL, lone)
  await lab.until(() => lab.logged('CLUSTER_MISMATCH') > 0)
})

scenario('a broker missing after a full restart is listed as dead and removable', async (lab) => {
  const [a, b, c] = await lab.cluster()
  kill(a, b, c)
  a.start()
  b.start()
  await lab.ready(a, b)
  const admin = lab.admin(0)
  const info = await admin.describeCluster()
  const missing = info.brokers.find(({ nodeId }) => nodeId === c.nodeId)
  assert.ok(missing !== undefined)
  assert.deepEqual([missing.state, missing.shards], ['dead', 4])
  assert.ok(unsettled(info).includes(`broker ${missing.nodeNumber} is dead`))

  await admin.setBrokerRole(missing.nodeId, 'removed')
  await lab.ready(lab.start(2, ALL))
  await lab.sleep(20_000)
  const after = await admin.describeCluster()
  assert.deepEqual(
    after.brokers.map(({ shards }) => shards),
    [4, 4, 4],
  )
  assert.deepEqual(unsettled(after), [])
})
