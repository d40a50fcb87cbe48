// Cluster health for rolling restarts. A cluster is settled when all brokers are up, all ranges are
// fully replicated, and metadata shards and their leaders are as planned.

import type { ClusterInfo } from '../../client/api.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import {
  coresBeside,
  countServers,
  onePerServer,
  serverOfListed,
  unitAmong,
} from '../../model/cluster/servers.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import { plural } from '../output.ts'
import { isLive } from './broker-survey.ts'
import type { Core } from './servers.ts'

/** Allowed deviation as a fraction of the mean. Generous, because few shards hash unevenly. */
const BALANCE_TOLERANCE = 0.5
/** Minimum allowed deviation, in shards. */
const BALANCE_SLACK_MIN = 2

type Described = Omit<ClusterInfo, 'brokers'> & { readonly brokers: readonly Core[] }

/** The reasons why the cluster is not settled; empty if it is. Without a margin, the shares are judged by their balance. */
export function unsettled(info: Described, margin?: Margin): readonly string[] {
  const { brokers, shards, shardsLed, unavailable, underReplicated } = info
  const reasons: string[] = []
  const members = brokers.filter(({ role }) => role === 'member')
  reasons.push(...members.filter((broker) => !isPresent(broker)).map(absence))
  for (const { nodeNumber, diskFull } of brokers) {
    if (diskFull) reasons.push(`the disk of broker ${nodeNumber} is full`)
  }
  reasons.push(...sharedAddresses(info))
  if (shardsLed < shards) reasons.push(leaderless(shards - shardsLed, shards))
  if (unavailable > 0) reasons.push(unavailableRanges(unavailable))
  if (underReplicated > 0) reasons.push(tooFewReplicas(underReplicated))
  for (const { nodeNumber, role, shards: held } of brokers) {
    if (role === 'member' || held === 0) continue
    reasons.push(`broker ${nodeNumber} is ${role} and still holds ${plural(held, 'shard')}`)
  }
  const placement = placementProblem(info, margin)
  return placement === undefined ? reasons : [...reasons, placement]
}

/** Names what `describe-cluster --wait` waits for. A cluster cannot settle while a broker is down. */
export function awaitedChange({ brokers }: ClusterInfo): string {
  const down = brokers
    .filter((broker) => broker.role === 'member' && !isLive(broker))
    .map(({ nodeNumber }) => nodeNumber)
  if (down.length === 0) return 'the cluster to settle'
  // The loss of several brokers may need a recovery instead of a decommission.
  if (down.length > 1) return `brokers ${list(down)} to return`
  return `broker ${list(down)} to return or be decommissioned`
}

/** Clients can reach only one of the brokers that advertise the same address. */
function sharedAddresses({ brokers }: ClusterInfo): string[] {
  const numbersAt = new Map<string, number[]>()
  for (const { nodeNumber, state, host, clientPort } of brokers) {
    const address = `${host}:${clientPort}`
    if (state === 'alive' && clientPort > 0)
      numbersAt.set(address, [...(numbersAt.get(address) ?? []), nodeNumber])
  }
  return [...numbersAt]
    .filter(([, numbers]) => numbers.length > 1)
    .map(([address, numbers]) => `brokers ${list(numbers)} all advertise ${address}`)
}

function placementProblem(
  { brokers, shards, shardsLed }: Described,
  margin: Margin | undefined,
): string | undefined {
  const members = brokers.filter(({ role }) => role === 'member')
  const present = members.filter(({ state }) => state === 'alive')
  const held = present.map((broker) => broker.shards)
  const led = present.map((broker) => broker.leads)
  // A shard grows from one voter directly to three, because two tolerate no failure.
  const byServer = onePerServer(present, serverOfListed).map((one) =>
    sum(coresBeside(one, present).map((core) => core.shards)),
  )
  if (
    countServers(members, serverOfListed) === 2 &&
    byServer.includes(0) &&
    byServer.includes(shards)
  )
    return `one ${unitAmong(members)} keeps all metadata until a third one joins`
  // The shares of the others say nothing while one is missing, which is a reason by itself.
  if (!members.every(isPresent)) return undefined
  const moving = `shards are being moved: brokers hold ${list(held)}`
  if (margin !== undefined)
    return margin.movingShards > shards - shardsLed ? `${moving} and lead ${list(led)}` : undefined
  // While replicas are being added, their total is usually not a multiple of the shard count.
  const whole = sum(brokers.map((broker) => broker.shards)) % Math.max(1, shards) === 0
  if (!whole || !isBalanced(held, shards)) return moving
  if (shardsLed < shards || isBalanced(led, shards)) return undefined
  return `leadership is being spread: brokers lead ${list(led)}`
}

/** Gossip lists a new broker before it has registered, without a number or a server. */
export function isRegistered({ nodeNumber }: Core): boolean {
  return nodeNumber > 0
}

export function isPresent(broker: Core): boolean {
  return broker.state === 'alive' && isRegistered(broker)
}

/** Why the broker is not present. */
export function absence({ nodeNumber, nodeId, displayName, state }: Core): string {
  if (state === 'alive') return `broker ${displayName || nodeId} is still joining`
  return `broker ${nodeNumber} ${state === 'left' ? 'was stopped' : `is ${state}`}`
}

export function unavailableRanges(ranges: number): string {
  return `${plural(ranges, 'range')} ${ranges === 1 ? 'is' : 'are'} unavailable`
}

export function tooFewReplicas(ranges: number): string {
  return `${plural(ranges, 'range')} ${ranges === 1 ? 'has' : 'have'} too few replicas`
}

export function leaderless(count: number, shards: number): string {
  return `${count} of ${plural(shards, 'shard')} ${count === 1 ? 'has' : 'have'} no leader`
}

/** One warning for each kind and cause. */
export function issueWarnings(issues: readonly RangeIssue[]): readonly string[] {
  const alike = new Map<string, [RangeIssue, ...RangeIssue[]]>()
  for (const issue of issues) {
    const key = `${issue.kind} ${issue.why}`
    const others = alike.get(key)
    alike.set(key, others === undefined ? [issue] : [...others, issue])
  }
  return [...alike.values()].map((group) => {
    const [{ topic, range, segment, kind, why }] = group
    const reason = why.replace(/^unavailable: /, '')
    if (group.length === 1) {
      const what = kind === 'unavailable' ? 'is unavailable' : 'has too few replicas'
      return `${topic}, range ${range} ${what}: segment ${segment}: ${reason}`
    }
    const what = kind === 'unavailable' ? 'are unavailable' : 'have too few replicas'
    const topics = [...new Set(group.map((issue) => issue.topic))].map((name) => {
      const ranges = group.filter((issue) => issue.topic === name).map((issue) => issue.range)
      return `${name} (${ranges.length === 1 ? 'range' : 'ranges'} ${ranges.join(', ')})`
    })
    return `${group.length} ranges ${what}: ${reason}: ${topics.join(', ')}`
  })
}

function isBalanced(shares: readonly number[], shards: number): boolean {
  // Too few shards to expect a balance.
  if (shards < shares.length * BALANCE_SLACK_MIN) return true
  const mean = sum(shares) / Math.max(1, shares.length)
  const within = Math.max(BALANCE_SLACK_MIN, mean * BALANCE_TOLERANCE)
  return shares.every((share) => share > 0 && Math.abs(share - mean) <= within)
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}

function list(numbers: readonly number[]): string {
  return numbers.length === 0 ? 'none' : numbers.join(', ')
}
