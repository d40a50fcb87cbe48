// Listings and status commands against three brokers in virtual time.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { SegmentCopies } from '../../../src/cli/commands/segment-copies.ts'
import type { CommandContext } from '../../../src/cli/context.ts'
import { Output } from '../../../src/cli/output.ts'
import { buildProgram } from '../../../src/cli/shell/program.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, groupGrant, login, topicGrant } from '../../support/access.ts'
import { contextOf } from '../../support/cli/rig.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { putPairs, TOPIC, withCluster } from '../broker/maintenance/support.ts'

/** A session on a terminal. */
class Session {
  readonly context: CommandContext
  private text = ''

  constructor(
    cluster: Pick<Cluster, 'world' | 'client'>,
    connect?: (address: string) => EastGuardClient,
  ) {
    const stdout = new PassThrough()
    stdout.write = (text: string) => {
      this.text += stripVTControlCharacters(text)
      return true
    }
    const { ports } = cluster.world.process('cli')
    const streams = { stdout, stderr: stdout, stdoutIsTerminal: true, stderrIsTerminal: false }
    this.context = contextOf({
      out: new Output({ ...streams, json: false }),
      client: cluster.client,
      clientAt: connect ?? ((address) => new EastGuardClient({ seeds: [address] }, ports)),
      call: { timeoutMs: 5000 },
    })
  }

  /** Returns the output, with the cells of tables separated by single spaces. */
  async run(line: string): Promise<string> {
    this.text = ''
    const program = buildProgram('0', () => this.context, assert.fail)
    await program.parseAsync(line.split(' '), { from: 'user' })
    return this.text.replace(/[│ ]+/g, ' ').replace(/^ | $/gm, '')
  }
}

test('list-topics shows the size of one copy, and a dash for what only a stopped broker knows [long]', () =>
  withCluster({ brokers: 3 }, async (cluster) => {
    const { admin, machines } = cluster
    const session = new Session(cluster)
    const policy = { partitions: 2, replicationFactor: 1 }
    const lone = ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => `lone-${letter}`)
    for (const name of lone) await admin.createTopic(name, { policy })
    await admin.createTopic('unused', { policy: { partitions: 1 } })
    const producer = cluster.client.producer({ codec: 'none' })
    const value = Buffer.alloc(0.5 * MIB)
    for (const topic of [TOPIC, ...lone]) await producer.send({ topic, value, partition: 0 })
    await admin.splitRange('lone-a', 0)
    await producer.send({ topic: 'lone-a', value, partition: 1 })
    const healthy = await session.run('list-topics')
    assert.match(healthy, new RegExp(`^${TOPIC} 1 3 512.. KiB ok$`, 'm'))
    assert.match(healthy, /^lone-a 2 1 1.0 MiB ok$/m)
    assert.match(healthy, /^unused 1 3 0 B ok$/m)
    assert.equal(healthy.match(/^lone-. 2 1 512.. KiB ok$/gm)?.length, 5)

    machines[2]?.kill({ keepUnsynced: false }, 300_000, 'crashes')
    assert.match(await session.run('list-topics'), new RegExp(`^${TOPIC} `, 'm'))
    await cluster.sleep(30_000)
    const degraded = await session.run('list-topics')
    assert.match(degraded, new RegExp(`^${TOPIC} 1 3 512.. KiB under-replicated$`, 'm'))
    assert.match(degraded, /^lone-. 2 1 - unavailable$/m)
    assert.match(degraded, /^lone-. 2 1 512.. KiB ok$/m)
  }))

test('list-groups shows state and lag, and describe-group folds empty partitions', () =>
  withCluster({ brokers: 1 }, async (cluster) => {
    const { admin, client } = cluster
    const session = new Session(cluster)
    await admin.createTopic('wide', { policy: { partitions: 8 } })
    await client
      .producer()
      .sendBatch([1, 1, 2].map((partition) => ({ topic: 'wide', value: 'v', partition })))
    await admin.resetOffsets('idle', 'earliest', { topic: 'wide' })
    await admin.resetOffsets('busy', 'earliest', { topic: 'wide', partitions: [1] })
    await using consumer = client.consumer({ topic: 'wide', group: 'busy', autoCommit: false })
    await consumer[Symbol.asyncIterator]().next()
    assert.match(
      await session.run('list-groups'),
      /^busy native active 1 2\+\nidle native empty 0 3$/m,
    )
    const folded = await session.run('describe-group idle')
    assert.deepEqual(folded.match(/^wide .*/gm), ['wide 1 0 2 2 -', 'wide 2 0 1 1 -'])
    assert.match(folded, /^6 empty partitions of wide not shown; --all lists them$/m)
    assert.equal((await session.run('describe-group idle --all')).match(/^wide /gm)?.length, 8)
  }))

test('a broker that cannot copy a segment is reported as copying, and scrub names its full disk [long]', () =>
  withCluster({ brokers: 3, settings: { reserveBytes: 256 * MIB } }, async (cluster) => {
    const session = new Session(cluster)
    const copies = new SegmentCopies(session.context)
    const check = async (): Promise<string> =>
      (await copies.check(await cluster.admin.describeCluster())).join()
    await putPairs(cluster, 'a=1')
    assert.equal(await check(), '')
    const last = cluster.machines[2] ?? assert.fail()
    last.kill({ keepUnsynced: false }, 10_000, 'crashes')
    await putPairs(cluster, 'b=2')
    last.fill(100 * MIB)
    await cluster.sleep(60_000)
    copies.reset()
    assert.match(await check(), /^broker \d is still copying 1 segment$/)
    await assert.rejects(session.run('scrub'), {
      code: 'DAMAGED',
      hint: /^the disk of broker \d is full: free space on it, then scrub again$/,
    })
    last.clearFaults()
    await cluster.until('the copy', async () => (await check()) === '')
  }))

test('split-range names the active ranges, and warns when it repeats an earlier split', () =>
  withCluster({ brokers: 1, policy: { partitions: 4 } }, async (cluster) => {
    const session = new Session(cluster)
    assert.doesNotMatch(await session.run(`split-range ${TOPIC} 0`), /warning/)
    assert.match(await session.run(`split-range ${TOPIC} 0`), /^warning: .*nothing changes now/)
    for (const line of [`split-range ${TOPIC} 9`, `merge-ranges ${TOPIC} 1 9`])
      await assert.rejects(session.run(line), {
        code: 'RANGE_FIXED',
        message: /has no range 9$/,
        hint: /: 1, 2$/,
      })
  }))

test('the listings of a user with few grants leave out what it may not see', () =>
  simulate(secured(3), async (cluster) => {
    for (const topic of ['mine', 'other']) {
      await cluster.admin.createTopic(topic, { policy: { partitions: 1, replicationFactor: 1 } })
      await cluster.admin.resetOffsets(`reads-${topic}`, 'earliest', { topic })
    }
    const grants = [topicGrant('produce', 'mine'), groupGrant('describe', 'reads-*')]
    const client = await addUser(cluster, 'app', ...grants)
    const session = new Session(
      { world: cluster.world, client },
      (address) =>
        new EastGuardClient({ seeds: [address], credentials: login('app') }, cluster.clientPorts()),
    )
    const topics = await session.run('list-topics --internal')
    assert.match(topics, /^mine 1 1 0 B ok$/m)
    assert.doesNotMatch(topics, /other|did not report/)
    const groups = await session.run('list-groups')
    assert.match(groups, /^reads-mine native empty 0 0\nreads-other native empty 0 -$/m)
  }))
