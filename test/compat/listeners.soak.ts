// Named listeners in a cluster that still has a broker of an earlier release, and that release's SDK.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePort } from '../support/broker-process.ts'
import { ADMIN, Deployment } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { within } from '../support/time.ts'
import { buildCommit, load, ROLLING_RELEASES, type Sdk } from './checkout.ts'

const HOSTS = ['127.0.0.1', '127.0.0.2', '127.0.0.3']

// Release 0.3.0 has named listeners itself.
for (const { version, commit } of ROLLING_RELEASES.filter(({ level }) => level < 3)) {
  test(`a named listener works beside ${version}, and a rollback withdraws its address`, async (t) => {
    const release = buildCommit(commit)
    const previous = join(release, 'build/bin/eastguard.js')
    const old = await load<Sdk>(release, 'build/src/index.js')
    const flags = [SMALL_WAL, '--metadata-shards=4']
    const places = HOSTS.map((host) => ({ host, enter: [] }))
    const deployment = new Deployment()
    const cluster = await LocalCluster.form({
      deployment,
      brokers: 3,
      flags,
      places,
      program: previous,
    })
    const [a, b] = cluster.brokers as [LocalBroker, LocalBroker]
    const port = await freePort()
    const client = new old.EastGuard({ ...ADMIN, seeds: [`${a.place.host}:${port}`] })
    t.after(() => Promise.all([client.close(), cluster.close()]))
    const restart = async (broker: LocalBroker, program: string | undefined): Promise<void> => {
      assert.equal(await broker.end('SIGTERM'), 0)
      broker.program = program
      if (program === undefined)
        flags.push(`--listeners=[{name: out, protocol: native, port: ${port}}]`)
      await cluster.start(broker)
      flags.length = 2
      await broker.ready()
      await cluster.whole(120_000)
    }
    const addresses = async (): Promise<string> => {
      const { brokers } = await client.admin().describeCluster()
      return brokers
        .map(({ host, clientPort }) => `${host}:${clientPort}`)
        .sort()
        .join()
    }

    await restart(a, undefined)
    await restart(b, undefined)
    assert.equal(await addresses(), `${HOSTS[0]}:${port},${HOSTS[1]}:${port},:0`)
    assert.match(a.process?.log() ?? '', /broker-3.*lacks some of this broker's listeners/)

    const policy = { partitions: 3, ranges: 3, replicationFactor: 1 }
    await client.admin().createTopic('t', { policy })
    const { brokers } = await client.admin().describeCluster()
    const leader = brokers.find(({ host }) => host === b.place.host)?.nodeId
    const { ranges } = await client.admin().describeTopic('t')
    const range = ranges.find(({ segments }) => segments.at(-1)?.replicas[0] === leader)
    const partition = range?.firstPartition ?? assert.fail('the second broker leads no range')
    assert.equal((await client.producer().send({ topic: 't', partition, value: 'x' })).offset, 0)

    await restart(b, previous)
    await within(60_000, 'the address is withdrawn', async () => {
      return (await addresses()) === `${HOSTS[0]}:${port},:0,:0`
    })
  })
}
