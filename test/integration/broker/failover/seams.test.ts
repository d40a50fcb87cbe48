// The quick fail-over beside the other features, with logins. In each test, the leader of a topic
// crashes or freezes while the topic is written.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAILOVER_MS } from '../../../../src/sim/checkers/pauses.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { login } from '../../../support/access.ts'
import { readValues } from '../../../support/client/read.ts'
import { leaderOf, openTransaction, writeHistory } from '../../../support/cluster-events.ts'
import { numbers } from '../../../support/groups/records.ts'
import { SECURED_CROWD } from '../../../support/setups.ts'
import { simulate, type TestSetup, timed } from '../../../support/simulate.ts'
import { OBJECT_STORE } from '../../object-storage/support.ts'

const SETUP: TestSetup = {
  settings: {
    objectStore: OBJECT_STORE,
    retentionCheckMs: 500,
    metadataShards: 4,
    defaultReplicationFactor: 3,
  },
  client: { credentials: login('admin') },
  warmUpMs: 8000,
  deadlineMs: 600_000,
}

const FAULTS = {
  crash: (c: Cluster, broker: number) => c.kill(broker),
  freeze: (c: Cluster, broker: number) => c.machine(broker).pause(3000, true),
}

interface Seam {
  readonly policy?: object
  readonly clients?: number
  /** Returns the values that the topic then keeps. */
  readonly prepare?: (c: Cluster) => Promise<readonly string[]>
  /** Starts before the fault. Calls `fail`, which returns the failed broker. Returns the values that it has added. */
  readonly around?: (c: Cluster, fail: () => Promise<number>) => Promise<readonly string[]>
}

async function send(c: Cluster, value: string, key: string = value): Promise<string> {
  await using producer = c.client.producer()
  await producer.send({ topic: 't', partition: 0, key, value })
  return value
}

async function history(c: Cluster, segments: number): Promise<string[]> {
  const values: string[] = []
  await writeHistory(c, segments, async (n) => values.push(await send(c, `old-${n}`)))
  return values
}

const SEAMS: Readonly<Record<string, Seam>> = {
  'retention has emptied it': {
    async prepare(c) {
      await history(c, 3)
      await c.admin.alterTopic('t', { retentionMs: 1000 })
      await c.until(async () => (await c.admin.listOffsets('t', 'earliest'))[0]?.offset === 3)
      await c.admin.alterTopic('t', { retentionMs: 3_600_000 })
      return []
    },
  },
  'it is being compacted': {
    policy: { cleanupPolicy: 'compact' },
    async prepare(c) {
      await send(c, 'old', 'same')
      return [await send(c, 'new', 'same')]
    },
    async around(c, fail) {
      let hasBegun = false
      const compacted = c.admin.compactTopic('t', {
        timeoutMs: 120_000,
        onProgress: () => void (hasBegun = true),
      })
      await c.until(() => hasBegun)
      const broker = await fail()
      await c.sleep(3000)
      await c.start(broker)
      await compacted
      return []
    },
  },
  'it has just been split': {
    async prepare(c) {
      const value = await send(c, 'old')
      await c.admin.splitRange('t', 0)
      return [value]
    },
  },
  'it has just been restored': {
    async prepare(c) {
      const values = await history(c, 3)
      await c.admin.backup()
      await c.admin.deleteTopic('t')
      await c.admin.restore({ topic: 't' })
      return values
    },
  },
  'a transaction is open': {
    async around(c, fail) {
      const commit = await openTransaction(c)
      await fail()
      await commit()
      return ['open']
    },
  },
  'a backup is taken': {
    prepare: (c) => history(c, 2),
    async around(c, fail) {
      let hasBegun = false
      const backup = c.admin.backup({
        timeoutMs: 180_000,
        onProgress: () => void (hasBegun = true),
      })
      await c.until(() => hasBegun)
      await fail()
      assert.ok((await backup).isConsistent)
      return []
    },
  },
  'it has 200 segments': { prepare: (c) => history(c, 200) },
  '80 clients write to it': { clients: 80 },
}

for (const [name, { policy, clients = 1, prepare, around }] of Object.entries(SEAMS)) {
  for (const fault of ['crash', 'freeze'] as const) {
    const limitMs = FAILOVER_MS[fault]
    test(`a ${fault} pauses a topic for at most ${limitMs} ms and loses nothing when ${name} [long]`, () =>
      simulate(SECURED_CROWD, SETUP, async (c) => {
        await c.admin.createTopic('t', { policy: { partitions: 2, ranges: 1, ...policy } })
        const expected = [...((await prepare?.(c)) ?? [])]
        const producers = numbers(clients).map(() => c.connect().producer())
        let round = 0
        const writeAll = (): Promise<unknown> =>
          Promise.all(
            producers.map(async (producer, client) => {
              for (const partition of [0, 1]) {
                const value = `${client}-${round++}`
                await producer.send({ topic: 't', partition, key: value, value })
                expected.push(value)
              }
            }),
          )
        await writeAll()
        const leader = await leaderOf(c)
        const fail = async (): Promise<number> => {
          FAULTS[fault](c, leader)
          const ms = await timed(c, writeAll)
          assert.ok(ms <= limitMs, `${ms} ms`)
          return leader
        }
        const added = await (around?.(c, fail) ?? fail().then(() => []))
        assert.deepEqual((await readValues(c.client, 't')).sort(), [...expected, ...added].sort())
      }))
  }
}
