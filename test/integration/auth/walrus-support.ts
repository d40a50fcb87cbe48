import assert from 'node:assert/strict'
import { WalrusClient } from '../../../src/app/walrus-client.ts'
import { REQUIRED } from '../../support/access.ts'
import { type SecuredCluster } from './support.ts'

/** Restarts the first broker with this walrus_user and connects to its Walrus listener. */
export async function connectAs(cluster: SecuredCluster, user: string): Promise<WalrusClient> {
  await cluster.start(0, REQUIRED, {
    walrus: { host: '', port: 9091, user, initialTopic: '', maxSegmentEntries: 100 },
  })
  return WalrusClient.connect(cluster.ports().streams, cluster.broker().walrus ?? assert.fail())
}
