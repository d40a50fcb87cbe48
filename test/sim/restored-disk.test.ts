// A simulated cluster must reject a broker restored from a disk copy older than its last start,
// because the broker could contradict messages it has sent since.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Machine } from '../../src/sim/machine.ts'
import type { DiskImage } from '../../src/sim/ports/disk.ts'
import { CLIENT_PORT, SMALL_FILES } from '../../src/sim/settings.ts'
import { driven } from '../support/virtual-time.ts'
import { type TestContext, testContext } from './context.ts'

const KILLED = { keepUnsynced: true } as const
const WITHIN_MS = 60_000

type Broker = 1 | 2 | 3

/** Three brokers. */
class Rig {
  readonly context: TestContext
  private topics = 0

  constructor(seed: number) {
    this.context = testContext(seed, { brokers: 3, expectsFatal: true, settings: SMALL_FILES })
  }

  machine(number: Broker): Machine {
    return this.context.cluster.machine(number - 1)
  }

  async start(): Promise<void> {
    const { cluster } = this.context
    await cluster.startAll()
    await this.until('all have caught up', () =>
      cluster.machines.every(({ notCaughtUp }) => notCaughtUp === undefined),
    )
  }

  async restart(number: Broker): Promise<void> {
    this.machine(number).kill(KILLED, 10, 'is restarted')
    await this.until('it is up again', () => this.machine(number).ready)
  }

  /** Its disk as it is while it is down; then it starts again, and all meet it. */
  async copyAndRestart(number: Broker): Promise<DiskImage> {
    const machine = this.machine(number)
    machine.kill({ keepUnsynced: false }, 10, 'is down for a copy')
    const image = machine.disk.snapshot()
    await this.until('it is up again', () => machine.ready)
    await this.context.sleep(3000)
    return image
  }

  async until(what: string, done: () => boolean): Promise<void> {
    await this.context.cluster.until(what, done, WITHIN_MS)
  }

  /** A topic is created through a broker. */
  async works(number: Broker): Promise<void> {
    await using client = this.context.cluster.connect({
      seeds: [`${this.machine(number).host}:${CLIENT_PORT}`],
    })
    await client.admin().createTopic(`topic-${++this.topics}`, { timeoutMs: 20_000 })
  }

  cutOff(number: Broker, cut: boolean): void {
    const { network } = this.context.world
    const { host } = this.machine(number)
    for (const { host: other } of this.context.cluster.machines) {
      if (other === host) continue
      for (const [from, to] of [
        [host, other],
        [other, host],
      ] as const) {
        if (cut) network.cut(from, to)
        else network.heal(from, to)
      }
    }
  }

  bootCount(number: Broker): number {
    const text = Buffer.from(this.machine(number).disk.bytesOf('node.json')).toString()
    return (JSON.parse(text) as { readonly starting: number }).starting
  }

  /** Asserts that the broker stopped after its peers refused it, and that they keep working. */
  async refused(number: Broker, others: readonly Broker[]): Promise<void> {
    const machine = this.machine(number)
    await this.until('the copy is refused', () => machine.refuses)
    assert.ok(this.context.lines.some((line) => line.includes(`${machine.host}: refuses to start`)))
    assert.ok(this.context.lines.some((line) => line.includes('older copy of node')))
    const boots = this.bootCount(number)
    for (let i = 0; i < 3; i++) {
      machine.kill(KILLED, 10, 'is started by its supervisor')
      await this.until('it is refused again', () => machine.refuses)
      await this.context.sleep(200)
    }
    assert.equal(this.bootCount(number), boots, 'no start was begun')
    for (const other of others) await this.works(other)
  }
}

function scripted(name: string, seed: number, script: (cluster: Rig) => Promise<void>): void {
  test(name, async () => {
    const rig = new Rig(seed)
    await driven(rig.context.world.clock, () => rig.start().then(() => script(rig)))
    assert.deepEqual(rig.context.violations, [])
  })
}

scripted(
  'a broker restored from an old disk copy is refused, and joins as a new node once wiped',
  1,
  async (cluster) => {
    const image = await cluster.copyAndRestart(2)
    const before = cluster.machine(2).nodeId
    await cluster.works(2)
    cluster.machine(2).restore(image, 10, 'before its last start')
    await cluster.refused(2, [1, 3])
    cluster.machine(2).wipe(10)
    await cluster.until('it is there as another', () => cluster.machine(2).ready)
    assert.notEqual(cluster.machine(2).nodeId, before)
    await cluster.works(2)
  },
)

scripted(
  'a broker restored from an old disk copy is refused even after all its peers restart',
  2,
  async (cluster) => {
    const image = await cluster.copyAndRestart(3)
    await cluster.restart(1)
    await cluster.restart(2)
    cluster.cutOff(3, true)
    cluster.machine(3).restore(image, 10, 'before its last start')
    // A broker that kept the later start only in memory would forget it before the copy joins.
    await cluster.restart(1)
    await cluster.restart(2)
    cluster.cutOff(3, false)
    await cluster.refused(3, [1, 2])
  },
)

scripted(
  'a broker restored from an old disk copy is refused even after many isolated restarts',
  3,
  async (cluster) => {
    const image = await cluster.copyAndRestart(2)
    const met = cluster.bootCount(2)
    cluster.cutOff(2, true)
    cluster.machine(2).restore(image, 10, 'before its last start')
    for (let i = 0; i < 20; i++) {
      await cluster.context.sleep(300)
      cluster.machine(2).kill(KILLED, 10, 'is restarted')
    }
    await cluster.context.sleep(300)
    assert.ok(cluster.bootCount(2) > met + 10, 'it has counted past what the others have met')
    assert.ok(!cluster.machine(2).refuses)
    cluster.cutOff(2, false)
    await cluster.refused(2, [1, 3])
  },
)

scripted(
  'a broker that restarts many times on its own disk is never refused',
  4,
  async (cluster) => {
    cluster.cutOff(2, true)
    for (let i = 0; i < 40; i++) {
      await cluster.context.sleep(100)
      cluster.machine(2).kill(KILLED, 10, 'is restarted')
    }
    cluster.cutOff(2, false)
    await cluster.until('it is up', () => cluster.machine(2).ready)
    await cluster.works(2)
    assert.ok(!cluster.context.lines.some((line) => line.includes('refused a broker handshake')))
  },
)
