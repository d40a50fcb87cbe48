// Creates the first user of a cluster with authentication.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { newCredentials } from '../../model/access/credentials.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { ServerOptions } from '../types.ts'
import type { OpenedMetadata } from './metadata.ts'
import { proposeWithRetry } from './registration.ts'

export async function ensureAdminUser(
  { auth, ports, place }: ServerOptions,
  { log, accessCheck }: OpenedMetadata,
): Promise<void> {
  if (auth === undefined) return
  const reset = auth.resetAdmin === true
  if (log.deferred.has(CLUSTER_SHARD)) await accessCheck.confirmed()
  // The first core does it for its server.
  if (place !== undefined && place.core > 0) return
  if (log.state.access.users.size > 0 && !reset) return
  if (auth.adminPassword === undefined) {
    const message = `auth is ${auth.mode}, but the cluster has no users: set admin_password_file`
    throw new EastGuardError('INVALID_CONFIG', message)
  }
  const credentials = await newCredentials(auth.hashes, ports.random, auth.adminPassword)
  const decoySeed = toHex(ports.random.bytes(32))
  await proposeWithRetry(log, { kind: 'BootstrapAdmin', credentials, decoySeed, reset })
  // Brokers that start together all propose, and the first proposal wins.
  if (!reset && log.state.access.decoySeed !== decoySeed) return
  const audit = auth.auditLog ?? ports.log
  audit.info(`the user admin was ${reset ? 'reset' : 'created'} from admin_password_file`, {
    audit: 'change',
    call: 'bootstrap',
    outcome: 'ok',
  })
}
