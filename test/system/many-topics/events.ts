// A kill, a return and a rolling restart, each with a write to every topic while it happens.

import type { LocalBroker, LocalCluster } from '../../support/local-cluster.ts'

const PATIENCE_MS = 600_000

/** Called after each stop and start. It resolves when every topic has been written. */
type WriteAll = () => Promise<void>

export async function kill(
  cluster: LocalCluster,
  victim: LocalBroker,
  writeAll: WriteAll,
): Promise<void> {
  await victim.end('SIGKILL')
  await writeAll()
  await cluster.until(
    'the broker is declared dead and every range is available',
    PATIENCE_MS,
    ({ brokers, unavailable }) =>
      unavailable === 0 && brokers.some(({ state }) => state === 'dead'),
    cluster.brokers.filter(({ running }) => running).map(({ address }) => address),
  )
}

export async function startAgain(
  cluster: LocalCluster,
  broker: LocalBroker,
  writeAll: WriteAll,
): Promise<void> {
  await cluster.start(broker)
  await broker.ready(PATIENCE_MS)
  await writeAll()
  await cluster.until('the cluster settles', PATIENCE_MS)
}

export async function rollingRestart(cluster: LocalCluster, writeAll: WriteAll): Promise<void> {
  for (const broker of cluster.brokers) {
    const [exit] = await Promise.all([broker.end('SIGTERM'), writeAll()])
    if (exit !== 0) throw new Error(`${broker.name} did not stop cleanly: ${exit}`)
    await writeAll()
    await startAgain(cluster, broker, writeAll)
  }
}
