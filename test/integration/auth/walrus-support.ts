import assert from 'node:assert/strict'
import { WalrusClient } from '../../../src/app/walrus-client.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { walrusListener } from '../../support/setups.ts'

/** Restarts the first broker with this walrus_user and connects to its Walrus listener. */
export async function connectAs(cluster: Cluster, user: string): Promise<WalrusClient> {
  const walrus = walrusListener(0, { host: '', user, maxSegmentEntries: 100 })
  await cluster.start(0, { settings: { walrus } })
  return WalrusClient.connect(
    cluster.clientPorts().streams,
    cluster.broker().walrus ?? assert.fail(),
  )
}
