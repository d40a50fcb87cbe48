// Events that the state of any feature must outlast, on three simulated brokers with the topic `t`.

import assert from 'node:assert/strict'
import type { Cluster } from '../../src/sim/cluster.ts'
import { membershipOf } from '../../src/sim/settings.ts'
import { login } from './access.ts'
import { assertEnded, runCli } from './cli/simulated.ts'
import { numbers } from './groups/records.ts'
import { setDiskFull } from './setups.ts'

async function segmentsOf(c: Cluster) {
  return (await c.admin.describeTopic('t')).ranges.flatMap(({ segments }) => segments)
}

export async function leaderOf(c: Cluster): Promise<number> {
  return c.indexOf((await segmentsOf(c)).at(-1)?.replicas[0])
}

export async function restartAll(c: Cluster): Promise<void> {
  for (const machine of c.machines) machine.kill()
  await c.startAll()
}

/** Needs `WITH_RESERVE`. Resolves when the brokers have noticed. */
export async function setDisksFull(c: Cluster, isFull: boolean): Promise<void> {
  for (const { host } of c.machines) setDiskFull(c, host, isFull)
  await c.sleep(15_000)
}

/** Leaves a transaction open in partition 0, and returns the function that commits it. */
export async function openTransaction(c: Cluster): Promise<() => Promise<void>> {
  await c.access.grant('admin', [
    { operation: 'produce', resource: 'transactional-id', name: 'open', prefix: false },
  ])
  const producer = c.client.producer({ transactionalId: 'open', transactionTimeoutMs: 600_000 })
  let commit: (() => void) | undefined
  const ended = producer.transaction(async (tx) => {
    await tx.send({ topic: 't', partition: 0, key: 'open', value: 'open' })
    await new Promise<void>((resolve) => {
      commit = resolve
    })
  })
  await c.until(() => commit !== undefined)
  return () => {
    commit?.()
    return ended
  }
}

/** Seals a segment after each call of `write`. */
export async function writeHistory(
  c: Cluster,
  segments: number,
  write: (segment: number) => Promise<unknown>,
): Promise<void> {
  await c.admin.alterTopic('t', { segmentMs: 1000 })
  for (const segment of numbers(segments)) {
    await write(segment)
    await c.sleep(1100)
    await c.until(async () => (await segmentsOf(c)).length > segment + 1)
  }
}

/** Replaces each broker in turn with an empty one, so that only repaired copies remain. */
export async function replaceAll(c: Cluster): Promise<void> {
  for (const old of numbers(3)) {
    const { nodeId } = c.broker(old)
    c.machine(old).wipe()
    await c.start(old, { settings: { membership: membershipOf([0, 1, 2], 60_000) } })
    await c.sleep(15_000)
    const options = { client: { credentials: login('admin') } }
    assertEnded(
      await runCli(c, `decommission-broker ${nodeId} --yes`, options),
      0,
      /is decommissioned/,
    )
    for (const { replicas } of await segmentsOf(c)) assert.ok(!replicas.includes(nodeId))
  }
}
