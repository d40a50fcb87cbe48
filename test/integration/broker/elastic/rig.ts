// Three brokers and a client in virtual time, with helpers for a topic named `t`.

import assert from 'node:assert/strict'
import { sleep as sleepOn } from '../../../../src/base/timing.ts'
import type { Admin } from '../../../../src/client/api.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import type { RangeView } from '../../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import type { RunningBroker } from '../../../../src/server/types.ts'
import type { LogLine } from '../../../../src/sim/ports/log.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'
import { threeBrokers } from '../../server/brokers.ts'

const DEADLINE_MS = 300_000

interface Rig {
  readonly world: World
  readonly brokers: readonly RunningBroker[]
  readonly disks: readonly Disk[]
  readonly client: EastGuardClient
  readonly admin: Admin
  readonly logs: readonly LogLine[]
  readonly sleep: (ms: number) => Promise<void>
  readonly active: () => Promise<readonly RangeView[]>
}

export async function withTopic(
  policy: Partial<TopicPolicy>,
  body: (rig: Rig) => Promise<void>,
): Promise<void> {
  const logs: LogLine[] = []
  const disks: Disk[] = []
  const base = simWorld(1)
  const world: World = {
    ...base,
    process: (host, disk) => {
      const process = base.process(host, disk, (line) => logs.push(line))
      if (disk !== undefined) disks.push(process.disk)
      return process
    },
  }
  world.clock.after(DEADLINE_MS, () => assert.fail('the test ran past its virtual deadline'))
  await driven(world.clock, async () => {
    const brokers = await threeBrokers(world, [], { metadataShards: 1 }, assert.fail)
    const seeds = brokers.map(({ client: { host, port } }) => `${host}:${port}`)
    const client = new EastGuardClient({ seeds }, world.process('client').ports)
    const admin = client.admin()
    const sleep = (ms: number): Promise<void> => sleepOn(world.clock, ms)
    while (brokers.some(({ shards }) => shards.view(0)?.members.voters.length !== 3))
      await sleep(500)
    await admin.createTopic('t', { policy: { partitions: 8, replicationFactor: 3, ...policy } })
    const active = async (): Promise<readonly RangeView[]> =>
      (await admin.describeTopic('t')).ranges.filter(({ state }) => state === 'active')
    await body({ world, brokers, disks, client, admin, logs, sleep, active })
    await client.close()
  })
}
