// A new cluster of one broker, with a store of its own, that restores a backup of the scenario's cluster.

import { prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import { EastGuardClient } from '../../../client/client.ts'
import { Machine } from '../../machine.ts'
import { SimObjectStore } from '../../ports/object-store.ts'
import { brokerSettings, CLIENT_PORT, SMALL_FILES } from '../../settings.ts'
import { OBJECT_STORE } from './brokers.ts'
import { type Context, retry } from './context.ts'

const DOWN_MS = 3_600_000

/** `run` gets a function that starts a client process. The broker and those clients end with it. */
export async function inNewCluster(
  context: Context,
  source: SimObjectStore,
  backupId: string,
  run: (connect: () => Client) => Promise<unknown>,
): Promise<void> {
  const { world } = context
  const host = `restored-${backupId.slice(-6)}`
  const own = new SimObjectStore(world.clock, prng(context.plan.seed))
  const machine = new Machine(
    world,
    {
      host,
      settings: () => ({ ...brokerSettings(host, SMALL_FILES), objectStore: OBJECT_STORE }),
      openObjectStore: (url, clock) => (url === OBJECT_STORE.url ? own : source).connect(clock),
    },
    context,
  )
  const processes: { kill(): void }[] = []
  const connect = (): Client => {
    const life = world.process(`${host}-client-${processes.length}`)
    processes.push(life)
    return new EastGuardClient({ seeds: [`${host}:${CLIENT_PORT}`] }, life.ports)
  }
  machine.start()
  while (!machine.ready) await context.sleep(100)
  const admin = connect().admin()
  await retry(context, () => admin.restore({ from: 'old', backupId, replicationFactor: 1 }))
  await run(connect)
  for (const life of processes) life.kill()
  await machine.stop(DOWN_MS)
}
