import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpClient, withHttp } from '../http/client.ts'

test("the broker's status can be read while many queries wait for a quorum", () =>
  withHttp(3, undefined, async (cluster) => {
    await cluster.pause(8000)
    const admin = cluster.client().admin()
    await admin.createTopic('t')
    const others = Array.from({ length: 40 }, () => cluster.client().admin())
    await Promise.all(others.map((other) => other.listTopics()))
    for (const from of cluster.brokers)
      for (const to of cluster.brokers)
        if (from !== to) cluster.world.network.cut(from.client.host, to.client.host)
    await cluster.pause(3000)
    for (const other of others) void other.describeTopic('t').catch(() => {})
    await cluster.pause(100)
    assert.ok((await cluster.timed(() => admin.listTopics())) < 100)
    for (const path of ['topics', 'cluster', 'cluster/alerts', 'cluster/traffic']) {
      const ms = await cluster.timed(() => new HttpClient(cluster).ok(`GET /v1/${path}`))
      assert.ok(ms < 5000, `${path} took ${ms} ms`)
    }
  }))
