import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { HttpClient } from '../http/client.ts'

test("the broker's status can be read while many queries wait for a quorum", () =>
  simulate(unsecured(3, WITH_HTTP), async (cluster) => {
    await cluster.sleep(8000)
    const admin = cluster.connect().admin()
    await admin.createTopic('t')
    const others = Array.from({ length: 40 }, () => cluster.connect().admin())
    await Promise.all(others.map((other) => other.listTopics()))
    for (const from of cluster.brokers)
      for (const to of cluster.brokers)
        if (from !== to) cluster.world.network.cut(from.client.host, to.client.host)
    await cluster.sleep(3000)
    for (const other of others) void other.describeTopic('t').catch(() => {})
    await cluster.sleep(100)
    assert.ok((await timed(cluster, () => admin.listTopics())) < 100)
    for (const path of ['topics', 'cluster', 'cluster/alerts', 'cluster/traffic']) {
      const ms = await timed(cluster, () => new HttpClient(cluster).ok(`GET /v1/${path}`))
      assert.ok(ms < 5000, `${path} took ${ms} ms`)
    }
  }))
