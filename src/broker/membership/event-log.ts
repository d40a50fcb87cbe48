// Log lines and fatal errors for membership events. Suspicions are frequent, so they are only
// counted.

import { type Address, formatAddress } from '../../base/address.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Bootstrap } from '../../core/swim/bootstrap.ts'
import type { SwimEvent } from '../../core/swim/types.ts'
import type { ClusterIdentity, Member, MemberState, SyncAnswer } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'

type MemberEvent = Extract<SwimEvent, { readonly kind: 'member' }>

export function logMemberChange(log: Log, { member, was, restarted }: MemberEvent): void {
  const line = changeOf(member.state, was, restarted)
  if (line !== undefined) log[line.level](line.message, fieldsOf(member))
}

interface Line {
  readonly level: 'info' | 'warn'
  readonly message: string
}

function changeOf(
  now: MemberState,
  previous: MemberState | undefined,
  restarted: boolean,
): Line | undefined {
  const wasLive = previous === 'alive' || previous === 'suspect'
  if (now === 'dead') {
    const message = 'a broker was declared dead after failed probes'
    return previous === 'dead' ? undefined : { level: 'warn', message }
  }
  if (now === 'left') {
    return previous === 'left'
      ? undefined
      : { level: 'info', message: 'a broker has left the cluster' }
  }
  if (previous === undefined) return { level: 'info', message: 'discovered a broker' }
  if (restarted) return { level: 'info', message: 'a broker restarted' }
  return wasLive ? undefined : { level: 'info', message: 'a broker is reachable again' }
}

function fieldsOf({ node, boot, profile }: Member): Readonly<Record<string, unknown>> {
  return { node, name: profile.name, address: profile.cluster, bootCount: boot }
}

export function logFlapping(
  log: Log,
  { node, holdMs, leftOut }: Extract<SwimEvent, { readonly kind: 'held' }>,
): void {
  const message = leftOut
    ? 'a broker keeps flapping and is excluded from the membership view'
    : 'a broker is flapping and is temporarily excluded from the membership view'
  log.warn(message, { node, holdMs: Math.round(holdMs) })
}

/** `seeded`: seeds were given, and all of them were this broker itself. */
export function logFounded(log: Log, { id, shards }: ClusterIdentity, seeded: boolean): void {
  const reason = seeded ? ', since join_seed_nodes lists only this broker' : ''
  log[seeded ? 'warn' : 'info'](`a new cluster was founded${reason}`, {
    cluster: id,
    shards,
    hint: 'to join another one instead, restart this broker with a new data_dir, and name brokers of that cluster in join_seed_nodes; its topics stay in the present directory',
  })
}

export function logInvited(log: Log, inviters: readonly Address[]): void {
  log.warn('joining the cluster that expects a broker at this address, instead of founding one', {
    brokers: inviters.map(formatAddress),
    hint: 'name them in join_seed_nodes. For a separate cluster, use a new data_dir, and another cluster_port or cluster key',
  })
}

/** Logs why the join is waiting, once per seed and reason. */
export class SeedLogger {
  private readonly log: Log
  private readonly isMember: boolean
  private readonly logged = new Set<string>()

  /** `isMember`: the broker already belongs to a cluster. */
  constructor(log: Log, isMember: boolean) {
    this.log = log
    this.isMember = isMember
  }

  onUnavailable({ host, port }: Address, why: string): void {
    const seed = `${host}:${port}`
    if (!this.isNew(`silent ${seed}`)) return
    this.log.warn('a seed is unavailable; retrying all seeds', {
      seed,
      why,
      hint: this.isMember
        ? 'this broker rejoins its cluster as soon as it reaches any other member'
        : 'a new cluster forms only once all seeds run; of a server with several cores, list only the first in join_seed_nodes',
    })
  }

  onResponse(to: Address, answer: SyncAnswer, bootstrap: Bootstrap | undefined): void {
    if (answer.kind !== 'sync-refused') return
    if (answer.reason === 'no-member') {
      this.onUnavailable(to, 'the seed has not joined a cluster, or is leaving it')
    }
    if (answer.reason !== 'empty' || bootstrap === undefined) return
    const seed = `${to.host}:${to.port}`
    if (bootstrap.sharesSeeds(answer)) {
      if (!this.isNew(`empty ${seed}`)) return
      this.log.info('a seed is empty: a cluster forms once all seeds are reachable and empty', {
        seed,
      })
    } else if (this.isNew(`different ${seed}`)) {
      this.log.warn('a seed is empty and has a different seed list', {
        seed,
        seeds: answer.seeds,
        hint: 'to form a new cluster, give all its brokers the same join_seed_nodes, including their own addresses',
      })
    }
  }

  private isNew(key: string): boolean {
    if (this.logged.has(key)) return false
    this.logged.add(key)
    return true
  }
}

// Fatal errors.

export function refusedAsOld(node: NodeId, own: number, remembered: number): EastGuardError {
  return new EastGuardError(
    'DATA_DIR_MISMATCH',
    `this is boot ${own} of node ${node}, but other brokers have seen boot ${remembered}: the data directory is an ` +
      'older copy, or another process runs on a copy of it',
    {
      detail: { node, bootCount: own, remembered },
      hint: 'keep this directory, which may hold the only copy of some records, and stop any broker that was started from a snapshot of it; see docs/reference/failures.md#a-copy-of-a-running-broker',
    },
  )
}

export function foundedByMistake(
  own: ClusterIdentity,
  other: ClusterIdentity,
  from: Address | undefined,
): EastGuardError {
  const where = from === undefined ? '' : `, at ${from.host}:${from.port}`
  return new EastGuardError(
    'CLUSTER_MISMATCH',
    `this broker founded cluster ${own.id}, is alone in it, and has discovered cluster ${other.id}${where}, which is older or has more brokers`,
    {
      detail: { cluster: own.id, other: other.id },
      hint: 'to join the other cluster, name its brokers in join_seed_nodes and give this broker a new data_dir. Keep the present directory if it has topics; to serve them, start it without seeds, on other ports',
    },
  )
}
