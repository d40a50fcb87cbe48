// Keeps a broker from serving in a cluster below OLDEST_SERVED_LEVEL.
//
// Each broker records its level when it registers, and the last one raises the cluster's. Until then
// a broker runs only Raft and gossip, and has opened neither its WAL nor its segments, so release
// 0.5.0 can still take the directory over.

import { EastGuardError } from '../../base/errors.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import {
  brokersBelowServedLevel,
  hasServedLevel,
  storedLevel,
} from '../../broker/metadata/stored-level.ts'
import { OLDEST_SERVED_LEVEL } from '../../model/cluster/versions.ts'
import { LEVEL_POLL_MS } from '../timings.ts'
import type { ServerPorts } from '../types.ts'
import { pollRegistry } from './registration.ts'

const HINT =
  'stop those brokers and start them with this release. If one is gone for good, or the cluster must keep serving, start release 0.5.0 on all brokers, remove the lost ones and finalize that upgrade; see docs/operate/upgrade.md'

/** Calls `onWaiting` with the reason whenever that changes. */
export async function awaitServedLevel(
  ports: ServerPorts,
  log: ShardedLog,
  onWaiting: (reason: string) => void,
): Promise<void> {
  let reported: string | undefined
  while (!hasServedLevel(log)) {
    const brokers = brokersBelowServedLevel(log)
    const reason = `${shortfall(log)}; waiting for these brokers to start with this release: ${brokers.join(', ')}`
    if (reason !== reported) {
      reported = reason
      ports.log.warn(reason, { hint: HINT })
      onWaiting(reason)
    }
    await pollRegistry(ports.clock, log, LEVEL_POLL_MS)
  }
}

/** Without a quorum the level cannot rise. A broker that has no copy of shard 0 cannot tell. */
export function checkLevelForRecovery(log: ShardedLog): void {
  if (log.state.cluster === undefined || hasServedLevel(log)) return
  throw new EastGuardError('UNSUPPORTED_VERSION', shortfall(log), {
    hint: 'recover the metadata with release 0.5.0, and upgrade afterwards',
  })
}

function shortfall(log: ShardedLog): string {
  return `the cluster is at feature level ${storedLevel(log)}, and this release needs level ${OLDEST_SERVED_LEVEL}`
}
