// The progress of `run` during a rolling upgrade from 0.3.0, which has feature level 3.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { Deployment, SERVICE } from '../support/deployment.ts'
import { claimAll, waitingAt } from '../support/groups/progress.ts'
import { LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { within } from '../support/time.ts'
import { buildCommit, ROLLING_RELEASES } from './checkout.ts'

test('offsets are committed through old and new brokers, and progress once all are upgraded', async (t) => {
  const { commit } = ROLLING_RELEASES.find(({ level }) => level === 3) ?? assert.fail()
  const program = join(buildCommit(commit), 'build/bin/eastguard.js')
  const deployment = new Deployment({ topics: ['t'], managedTopics: ['t'], groups: ['g'] })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=8'],
    program,
  })
  t.after(() => cluster.close())
  await using lasting = new EastGuard({ ...SERVICE, seeds: cluster.seeds })
  await lasting.admin().createTopic('t', { policy: { partitions: 1 } })
  const first = await claimAll(lasting)
  let offset = 0
  for (const next of cluster.brokers) {
    assert.deepEqual(await first.commit(++offset, waitingAt([50])), ['unsupported'])
    for (const { address } of cluster.brokers) {
      await using client = new EastGuard({ ...SERVICE, seeds: [address] })
      const owner = await claimAll(client)
      assert.deepEqual(owner.claimed, [offset])
      assert.deepEqual(await owner.commit(++offset, waitingAt([50])), ['unsupported'])
      assert.deepEqual([await owner.fetch(), await owner.requests()], [undefined, []])
      assert.deepEqual((await client.admin().describeProgress('g')).partitions, [])
      const record = { topic: 't', partition: 0, offset: 50 }
      await assert.rejects(client.admin().retryRecord('g', record), { code: 'UNSUPPORTED_VERSION' })
    }
    assert.equal(await next.end('SIGTERM'), 0)
    next.program = undefined
    await cluster.start(next)
    await next.ready()
    await cluster.until('the cluster settles', 120_000)
  }
  await within(
    60_000,
    'progress is stored',
    async () => (await first.commit(50, waitingAt([50])))[0] === 'stored',
  )
  assert.deepEqual((await first.fetch())?.[0]?.progress, waitingAt([50]))
})
