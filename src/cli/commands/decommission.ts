// `eg-cli decommission-broker`: drains a server, waits, removes it, and waits until it has stopped.
// The broker's role says how far an earlier run came.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { Risk } from '../../model/cluster/margin.ts'
import { showRisks } from '../../model/cluster/margin.ts'
import { SMALL_CLUSTER_VOTERS } from '../../model/cluster/quorums.ts'
import {
  coresBeside,
  countServers,
  serverOfListed,
  unitAmong,
} from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'
import { withContext } from '../failure.ts'
import { plural, showBytesCount } from '../output.ts'
import { PROCEDURE_POLL_MS, SEGMENTS_END_WITHIN_MS } from '../timings.ts'
import { timeoutOption } from './arguments.ts'
import { brokerNamed } from './broker-names.ts'
import { isLive } from './broker-survey.ts'
import { ClusterWatch, type View, type Wait } from './cluster-watch.ts'
import { requireConsent } from './consent.ts'
import { marginIfAvailable, marginLine } from './margin.ts'
import { movesIfAvailable } from './moves.ts'
import { uncheckedDeletions } from './removals.ts'
import {
  CORE_ONLY,
  checkIntent,
  countUnreplicatedTopics,
  stayingAmong,
  type Target,
  targetAmong,
  zoneLoss,
} from './roles.ts'
import { SegmentCopies } from './segment-copies.ts'
import { type Core, showServer } from './servers.ts'
import { absence, leaderless, tooFewReplicas, unavailableRanges } from './settled.ts'

/** Allows for 10,000 topics. */
const DESCRIBE_TOPICS_MS = 60_000

interface Flags {
  readonly yes?: true
  readonly coreOnly?: true
  readonly allowFewerReplicas?: true
  readonly timeout: number
  /** The default time-out is extended while segments move, because a terabyte takes hours. */
  readonly hasDefaultTimeout: boolean
}

export function addDecommissionCommand(program: Command, context: () => CommandContext): void {
  program
    .command('decommission-broker')
    .description("drain a broker's whole server, wait, and remove it permanently")
    .argument('<broker>', 'its number, name or node id, as describe-cluster shows them')
    .option('--yes', 'skip the confirmation prompt')
    .option('--core-only', CORE_ONLY)
    .option('--allow-fewer-replicas', 'accept that too few servers remain for all replicas')
    .addOption(timeoutOption(3600))
    .action((broker: string, flags: Flags, command: Command) =>
      decommission(context(), broker, {
        ...flags,
        hasDefaultTimeout: command.getOptionValueSource('timeout') === 'default',
      }),
    )
}

async function decommission(context: CommandContext, named: string, flags: Flags): Promise<void> {
  const { client, call, out } = context
  const watch = await ClusterWatch.open(context)
  const { brokers } = watch.latest
  // The cluster's description leaves out a removed broker that has stopped. Its name must still
  // count, or a second run would take the broker that has replaced it.
  const gone = (await client.admin().describeProcesses(call)).filter(
    ({ nodeId, role }) => role === 'removed' && !brokers.some((other) => other.nodeId === nodeId),
  )
  const found = brokerNamed(named, [...gone, ...brokers])
  if (gone.some(({ nodeId }) => nodeId === found.nodeId)) {
    const subject = `broker ${found.nodeNumber}`
    return await finish(watch, { broker: found, cores: [found], subject }, flags)
  }
  const target = targetAmong(brokers, named, flags)
  checkIntent(named, target)
  const { broker, subject } = target
  if (broker.role !== 'removed') {
    for (const warning of await uncheckedDeletions(context)) out.warn(warning)
    await beginDrain(watch, target, flags)
    out.note(`draining ${subject}`)
    await drain(watch, target, flags).catch((error: unknown) => {
      const undo = `drain-broker ${broker.nodeNumber} --undo${flags.coreOnly ? ' --core-only' : ''}`
      const advice = `${subject} was not removed; run the command again to continue, or '${undo}' to keep it`
      throw withContext(error, { where: '', advice, detail: { removed: false } })
    })
    await watch.latest.context.client.admin().setBrokerRole(broker.nodeId, 'removed', call)
    out.note(`removed ${subject}`)
  }
  watch.avoid(target.cores)
  await finish(watch, target, flags)
}

/** Checks again after a question, and whenever another broker has begun to leave since the checks. */
async function beginDrain(watch: ClusterWatch, target: Target, flags: Flags): Promise<void> {
  let accepted: { readonly loss: string | undefined } | undefined
  for (; ; await watch.refresh()) {
    const view = watch.latest
    await checkRemainder(view, target, flags)
    await checkRecords(view, target)
    await checkRoom(view, target, flags)
    const loss = zoneLoss(view.brokers, target)
    if (accepted === undefined || (loss !== undefined && loss !== accepted.loss)) {
      if (loss !== undefined) view.context.out.warn(loss)
      await requireConsent(
        view.context,
        flags,
        `drain ${target.subject} and remove it permanently?`,
      )
      accepted = { loss }
      if (!flags.yes) continue
    }
    if (await drainIfOthersStay(view, target)) return
  }
}

function drainIfOthersStay({ context, brokers }: View, target: Target): Promise<boolean> {
  const staying = stayingAmong(brokers, target).map(({ nodeId }) => nodeId)
  return context.client.admin().drainBroker(target.broker.nodeId, staying, context.call)
}

type Identified = Pick<Core, 'nodeId' | 'nodeNumber'>

interface Leaving {
  readonly broker: Identified
  readonly cores: readonly Identified[]
  readonly subject: string
}

/** The current state of the leaving brokers. */
function coresIn({ brokers }: View, { cores }: Leaving): readonly Core[] {
  return brokers.filter(({ nodeId }) => cores.some((core) => core.nodeId === nodeId))
}

function keepsServer({ broker, cores, brokers }: Target): boolean {
  return coresBeside(broker, brokers).length > cores.length
}

/** Refuses to leave too few servers. Those that are draining or down do not count. */
async function checkRemainder(view: View, target: Target, flags: Flags): Promise<void> {
  if (keepsServer(target)) return
  const { client, call } = view.context
  const leaving = coresIn(view, target)
  const draining = view.brokers
    .filter(
      (broker) =>
        broker.role === 'draining' && (broker.core ?? 1) === 1 && !leaving.includes(broker),
    )
    .map((broker) => `; ${showServer(broker, view.brokers)} is already draining`)
  const count = countServers(stayingAmong(view.brokers, target), serverOfListed)
  const unit = unitAmong(view.brokers)
  const refuse = (need: string, alternative: string): never => {
    const message = `without ${target.subject}, ${plural(count, `running ${unit}`)} would remain, but ${need}${draining.join('')}`
    throw new EastGuardError('INVALID_ARGUMENT', message, {
      hint: `add or start a ${unit} first${alternative}`,
    })
  }
  if (count === 0) refuse('a cluster needs one', '')
  const options = { ...call, timeoutMs: DESCRIBE_TOPICS_MS }
  const topics = await client.admin().describeTopics(undefined, options)
  for (const { name, policy } of topics) {
    if (policy.minInsyncReplicas > count)
      refuse(
        `topic ${name} has min_insync_replicas ${policy.minInsyncReplicas}`,
        ', or lower that key',
      )
  }
  if (flags.allowFewerReplicas) return
  const accept = ', or accept that with --allow-fewer-replicas'
  for (const { name, policy } of topics) {
    if (policy.replicationFactor > count)
      refuse(`topic ${name} has replication_factor ${policy.replicationFactor}`, accept)
  }
  if (count < SMALL_CLUSTER_VOTERS)
    refuse(`the metadata needs ${SMALL_CLUSTER_VOTERS} to survive a failure`, accept)
}

/** Refuses a drain that would stop halfway for lack of disk space. */
async function checkRoom({ context }: View, target: Target, flags: Flags): Promise<void> {
  const isDown = !target.cores.some(isLive)
  if (keepsServer(target) || (isDown && flags.allowFewerReplicas)) return
  const shortfall = (await movesIfAvailable(context))?.shortfalls.find(
    ({ serverId }) => serverId === serverOfListed(target.broker),
  )
  if (shortfall === undefined) return
  const message = `at least ${showBytesCount(shortfall.bytes)} of the records of ${target.subject} would not fit on the other disks`
  throw new EastGuardError('INVALID_ARGUMENT', message, {
    hint: `first enlarge them, add a broker or shorten retention${isDown ? ', or accept that with --allow-fewer-replicas' : ''}`,
  })
}

/** A broker that is down cannot hand over the records that only it has. */
async function checkRecords(view: View, target: Target): Promise<void> {
  if (target.cores.some(({ state }) => state === 'alive')) return
  const { time, signal } = view.context
  // The copies of brokers that have just restarted count only once their segments have ended.
  const deadline = time.now() + SEGMENTS_END_WITHIN_MS
  let losses: readonly Risk[]
  for (; ; await time.sleep(PROCEDURE_POLL_MS, signal)) {
    const risks = await risksWithout(view, target)
    losses = risks.filter(({ kind }) => kind === 'records' || kind === 'single-replica')
    if (losses.length === 0) return
    if (time.now() >= deadline) break
  }
  const message = `${target.subject} is down, and without it ${showRisks(losses)}`
  throw new EastGuardError('INVALID_ARGUMENT', message, {
    hint: 'start it first; if its disk is gone, remove-broker gives up those records',
  })
}

async function risksWithout(view: View, target: Target): Promise<readonly Risk[]> {
  const { context } = view
  const nodes = target.cores.map(({ nodeId }) => nodeId)
  if (!keepsServer(target))
    return (await context.client.admin().describeMargin(nodes, context.call)).risks
  // The margin takes whole servers. A running core stays until it has handed everything over.
  if (coresIn(view, target).every(isLive)) return []
  const count = await countUnreplicatedTopics(context, nodes)
  if (count === undefined) return [{ kind: 'unknown', message: 'the topics cannot be described' }]
  const message = `${plural(count, 'topic')} would lose records`
  return count === 0 ? [] : [{ kind: 'records', message }]
}

/** The replicas of a broker that is down are rebuilt sooner once it is removed. */
async function drain(watch: ClusterWatch, target: Target, flags: Flags): Promise<void> {
  const { subject } = target
  await watch.until({
    goal: `${subject} is drained`,
    failure: `${subject} was not drained`,
    showsMoves: true,
    outlastsMoves: flags.hasDefaultTimeout,
    timeoutS: flags.timeout,
    async obstacles(view) {
      const cores = coresIn(view, target)
      if (cores.some(({ role }) => role === 'member')) return [`${subject} is not draining`]
      const held = await stillHeld(view, cores.filter(isLive))
      if (held.length > 0) return held
      const risks = await risksWithout(view, target)
      return risks.length === 0 ? [] : [`without ${subject}, ${showRisks(risks)}`]
    },
  })
  // Another server may have failed or begun to drain meanwhile.
  await checkRemainder(watch.latest, target, flags)
}

async function stillHeld({ context }: View, cores: readonly Core[]): Promise<readonly string[]> {
  const alerts = await context.client.admin().listAlerts(context.call)
  return cores.flatMap(({ nodeNumber, shards }) => {
    const drain = alerts.find(
      ({ name, subject }) => name === 'DrainStalled' && subject === String(nodeNumber),
    )
    if (drain !== undefined) return drain.message.split('; ')
    return shards === 0 ? [] : `broker ${nodeNumber} still holds ${plural(shards, 'shard')}`
  })
}

async function finish(watch: ClusterWatch, leaving: Leaving, flags: Flags): Promise<void> {
  const { broker, cores, subject } = leaving
  await awaitHandOver(watch, leaving, flags).catch((error: unknown) => {
    const advice = `${subject} is removed; keep its disk, and run the command again to go on waiting`
    throw withContext(error, { where: '', advice, detail: { removed: true } })
  })
  const { context, brokers } = watch.latest
  const { out } = context
  if (out.json) {
    return await out.document({
      node_id: broker.nodeId,
      node_number: broker.nodeNumber,
      role: 'removed',
      brokers: cores.map(({ nodeNumber }) => nodeNumber),
    })
  }
  await out.line(`${subject} is decommissioned`)
  const margin = await marginIfAvailable(context)
  if (margin !== undefined) out.note(marginLine(margin, unitAmong(brokers)))
}

async function awaitHandOver(watch: ClusterWatch, leaving: Leaving, flags: Flags): Promise<void> {
  const copies = new SegmentCopies(watch.latest.context)
  // A supervisor may start it again and again.
  let hasStopped = false
  const wait: Wait = {
    goal: `the other brokers have taken over from ${leaving.subject}`,
    failure: `the other brokers have not taken over from ${leaving.subject}`,
    showsMoves: true,
    outlastsMoves: flags.hasDefaultTimeout,
    timeoutS: flags.timeout,
    async obstacles(view) {
      const { info, context, brokers } = view
      const cores = coresIn(view, leaving)
      hasStopped ||= !cores.some(isLive)
      const held = await stillHeld(view, cores)
      const obstacles = [...held]
      if (!hasStopped) obstacles.push(`${leaving.subject} has not stopped yet`)
      // It may have stopped before it had handed over the only copy of a segment.
      if (info.unavailable > 0) obstacles.push(unavailableRanges(info.unavailable))
      if (info.shardsLed < info.shards)
        obstacles.push(leaderless(info.shards - info.shardsLed, info.shards))
      if (info.underReplicated > 0 && !flags.allowFewerReplicas) {
        const down = brokers.filter((other) => other.role === 'member' && !isLive(other))
        obstacles.push(tooFewReplicas(info.underReplicated))
        // The alert of an unfinished drain already names them.
        if (held.length === 0) obstacles.push(...down.map(absence))
      }
      if (obstacles.length === 0) return await copies.check(info, context)
      copies.reset()
      return obstacles
    },
  }
  await watch.until(wait)
  // The first check may have come before the last copies were assigned.
  copies.reset()
  await watch.until({ ...wait, stableMs: 0 })
}
