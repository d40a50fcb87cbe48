import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { seedCount } from '../../support/seed-count.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled } from '../groups/support.ts'
import { HOUR_MS, send, startWorker, type Worker, withPartitions } from './support.ts'

/** Workers with one limit, and the times of all their calls. */
class LimitedGroup {
  readonly times: number[] = []
  readonly partitions = new Set<string>()
  private readonly c: Cluster
  private readonly calls: number
  private readonly intervalMs: number

  constructor(c: Cluster, calls: number, intervalMs: number) {
    this.c = c
    this.calls = calls
    this.intervalMs = intervalMs
  }

  start(options: Partial<GroupConsumerOptions> = {}, host?: string): Worker {
    const { c, calls, intervalMs } = this
    return startWorker(
      c,
      {
        concurrency: 20,
        rateLimit: { calls, intervalMs, scope: 'group' },
        eachRecord: ({ topic, partition }) => {
          this.times.push(c.now)
          this.partitions.add(`${topic}/${partition}`)
        },
      },
      options,
      host === undefined ? undefined : c.clientProcess(host),
    )
  }

  /** Checks the limit in every interval so far, and that the group reaches it in the next ten. */
  async assertAtLimit(): Promise<void> {
    const { c, calls, intervalMs, times } = this
    const before = times.length
    await c.sleep(10 * intervalMs)
    const excess = times.filter((ms, i) => ms - (times[i - calls] ?? -Infinity) < intervalMs - 0.01)
    assert.deepEqual(excess, [])
    assert.ok(times.length - before >= 9 * calls, `${times.length - before} calls`)
  }
}

test('three members keep and reach one limit, with fewer calls than partitions', () =>
  withPartitions(16, async (c) => {
    await send(c, 2000, String)
    const group = new LimitedGroup(c, 10, 1000)
    for (let i = 0; i < 3; i++) group.start()
    await c.sleep(6000)
    await group.assertAtLimit()
  }))

test("a restart or a crash of the only member does not repeat a minute's calls [long]", () =>
  withPartitions(4, async (c) => {
    await send(c, 1000, String)
    const group = new LimitedGroup(c, 20, 60_000)
    const first = group.start()
    await c.until(() => group.times.length === 20, 62_000)
    await first.consumer.close()
    const second = group.start()
    await c.until(() => group.times.length === 40, 62_000)
    second.process.kill()
    group.start()
    await c.sleep(10_000)
    await group.assertAtLimit()
  }))

test('a new member waits for one that is cut off, and has not seen it join', () =>
  withPartitions(1, async (c) => {
    await send(c, 1000, String)
    await createFilled(c, 'other', 1, 1000)
    const group = new LimitedGroup(c, 10, 200)
    group.start({}, 'cut-off')
    await c.sleep(1100)
    c.world.network.cut(brokerHost(0), 'cut-off')
    group.start({ topic: 'other' })
    await c.sleep(4000)
    c.world.network.calm()
    await c.sleep(8000)
    await group.assertAtLimit()
  }))

test('members without partitions take no share', () =>
  withPartitions(1, async (c) => {
    await send(c, 1000, String)
    const group = new LimitedGroup(c, 9, 1000)
    for (let i = 0; i < 3; i++) group.start()
    await c.sleep(6000)
    await group.assertAtLimit()
  }))

test('members beyond the number of calls stand by, and take over after a crash', () =>
  withPartitions(6, async (c) => {
    await send(c, 60, String)
    const group = new LimitedGroup(c, 1, 1000)
    const oldest = group.start()
    await c.sleep(500)
    const others = [group.start(), group.start()]
    await c.sleep(10_000)
    await group.assertAtLimit()
    assert.equal(oldest.consumer.assignment().length, 6)
    for (const { logs } of others)
      assert.deepEqual(
        logs.filter(({ level }) => level === 'warn').map(({ message }) => message.split(',')[0]),
        ['standing by'],
      )
    oldest.process.kill()
    await c.sleep(14_000)
    await group.assertAtLimit()
    await c.until(() => group.partitions.size === 6, 60_000)
  }))

test('a member that has no share for a topic of its own logs an error, and reads it once it has one', () =>
  withPartitions(2, async (c) => {
    await createFilled(c, 'other', 1)
    await c.client.producer().send({ topic: 'other', value: 'v' })
    const group = new LimitedGroup(c, 1, 1000)
    const oldest = group.start()
    await c.sleep(500)
    const { logs } = group.start({ topic: 'other' })
    await c.sleep(20_000)
    const errors = logs.filter(({ level }) => level === 'error')
    assert.match(errors.map(({ message }) => message).join('\n'), /^[^\n]*fewer calls[^\n]*$/)
    await oldest.consumer.close()
    await c.until(() => group.partitions.has('other/0'), 3000)
  }))

test('with stopAtEnd, members beyond the number of calls finish their partitions in turn', () =>
  withPartitions(6, async (c) => {
    await send(c, 60, String)
    const group = new LimitedGroup(c, 1, 1000)
    const workers = [0, 1, 2].map(() => group.start({ stopAtEnd: true }))
    assert.deepEqual(await Promise.all(workers.map(({ ended }) => ended)), Array(3).fill(undefined))
    assert.equal(group.times.length, 60)
  }))

for (let seed = 1; seed <= seedCount(100, 3); seed++)
  test(`a group keeps its limit through joins, leaves, crashes, freezes and added partitions, seed ${seed} [long]`, () =>
    simulate(unsecured(1), { seed, diskLatencyMs: 2, deadlineMs: HOUR_MS }, async (c) => {
      const { random } = c.ports
      const pick = <T>(items: readonly T[]): T =>
        items[Math.floor(random.float() * items.length)] as T
      let partitions = pick([2, 5, 12])
      await c.admin.createTopic('t', { policy: { partitions } })
      await send(c, 10_000, String)
      const group = new LimitedGroup(c, pick([2, 7, 20]), pick([500, 1000, 5000]))
      const workers: Worker[] = []
      const take = (): Worker | undefined => workers.splice(workers.indexOf(pick(workers)), 1)[0]
      const join = (): unknown =>
        workers.push(
          group.start({ autoCommit: pick([true, false]), ...pick([{}, {}, { instanceId: 'a' }]) }),
        )
      const freeze = async (): Promise<void> => {
        const frozen = pick(workers) as Worker | undefined
        frozen?.process.pause()
        join()
        await c.sleep(pick([1000, 2200, 6000]))
        frozen?.process.resume({ timersFirst: true })
      }
      const steps = [
        join,
        join,
        freeze,
        () => void take()?.consumer.close(),
        () => take()?.process.kill(),
        () => c.admin.addPartitions('t', ++partitions),
        () => c.stop(0).then(() => c.start(0)),
      ]
      for (let step = 0; step < 25; step++) {
        await pick(steps)()
        await c.sleep(pick([0, 300, 2000, 9000]))
      }
      for (const { process } of workers) process.kill()
      group.start()
      await c.sleep(60_000)
      await group.assertAtLimit()
    }))
