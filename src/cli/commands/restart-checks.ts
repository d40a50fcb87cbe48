// Decides whether a rolling restart may stop the next server.

import { EastGuardError } from '../../base/errors.ts'
import { showRisks } from '../../model/cluster/margin.ts'
import { OLDEST_SERVED_LEVEL } from '../../model/cluster/versions.ts'
import type { CommandContext } from '../context.ts'
import { ifAvailable, isLive } from './broker-survey.ts'
import type { Processes, View } from './cluster-watch.ts'
import { type Core, showNamedServer } from './servers.ts'
import { absence, isPresent, isRegistered, leaderless } from './settled.ts'

export interface AcceptedRisks {
  readonly ignoreSingleReplica?: true
  readonly allowDowntime?: true
}

/** A drained broker may stay down for long, and the margin accounts for it. */
export function isExpected(broker: Core): boolean {
  if (isLive(broker)) return broker.role !== 'removed'
  return broker.role === 'member' && isRegistered(broker)
}

/** An upgraded broker would wait for the level without serving, and so halt the restart. */
export async function checkFeatureLevel({ client, call }: CommandContext): Promise<void> {
  const level = (await ifAvailable(client.admin().describeUpgrade(call)))?.featureLevel
  if (level === undefined || level >= OLDEST_SERVED_LEVEL) return
  throw new EastGuardError(
    'UNSUPPORTED_VERSION',
    `a rolling restart needs feature level ${OLDEST_SERVED_LEVEL}, and the cluster is at level ${level}`,
    {
      hint: 'finish the upgrade to 0.5.0 with its eg-cli and run finalize-upgrade, or stop all brokers and start them on this release: see docs/operate/upgrade.md',
    },
  )
}

/** Empty if every broker is up and has caught up. */
export function notCaughtUp({ info, brokers }: View, processes: Processes): readonly string[] {
  const expected = brokers.filter(isExpected)
  const reasons = expected.flatMap((broker) => {
    if (!isPresent(broker)) return absence(broker)
    const subject = `broker ${broker.nodeNumber}`
    const status = processes.get(broker.nodeId)?.status
    if (status === undefined) return `${subject} does not respond`
    const { obstacle, keyFile } = status
    if (keyFile === 'refused' || keyFile === 'waiting')
      return `${subject} has not applied its cluster key file, and might not rejoin with it`
    return obstacle === '' ? [] : `${subject}: ${obstacle}`
  })
  const { shards, shardsLed } = info
  if (shardsLed < shards) reasons.push(leaderless(shards - shardsLed, shards))
  return reasons
}

/** The risks that can pass. Throws for those that follow from the configuration, unless accepted. */
export async function risksOfStopping(
  { context, brokers }: View,
  server: Core,
  { ignoreSingleReplica, allowDowntime }: AcceptedRisks,
): Promise<readonly string[]> {
  const margin = await context.client.admin().describeMargin([server.nodeId], context.call)
  const risks = margin.risks.filter(({ kind }) => kind !== 'single-replica' || !ignoreSingleReplica)
  if (risks.length === 0) return []
  const text = `without ${showNamedServer(server, brokers)}, ${showRisks(risks)}`
  const isSingleReplica = risks.every(({ kind }) => kind === 'single-replica')
  if (margin.isReduced && !isSingleReplica) return [text]
  if (allowDowntime) return []
  const flag = isSingleReplica ? '--ignore-single-replica' : '--allow-downtime'
  throw new EastGuardError('INVALID_ARGUMENT', text, {
    hint: `add ${flag} to accept that for the time of the restart`,
  })
}
