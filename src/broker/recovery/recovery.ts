// Runs a recovery on the broker that the operator has called (docs/internals/metadata.md#recovery-from-a-lost-majority).
//
//   plan ─> ban, suspend ─> wait out leases ─> plan again, ending the open copies
//        ─> list orphans ─> shard 0 ─> other shards

import { toHex } from '../../base/bytes.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { sleep } from '../../base/timing.ts'
import type { Command } from '../../core/metadata/commands.ts'
import { declareLost } from '../../core/metadata/recovery/commands.ts'
import { skipAhead } from '../../core/metadata/recovery/shard-plan.ts'
import { encodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { Snapshot } from '../../model/cluster/raft.ts'
import type { OrphanPage, OrphanPosition, RecoveryReport } from '../../model/cluster/recovery.ts'
import { onePerServer } from '../../model/cluster/servers.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Census, takeCensus } from './census.ts'
import type { Dependencies } from './dependencies.ts'
import { serveHeldSegments } from './held-segments.ts'
import { LastContact } from './last-contact.ts'
import { ADD_ORPHANS, callInParts, PREPARE, READ_ORPHANS, RELEASE, SURVEY } from './methods.ts'
import { serveOpenCopies } from './open-copies.ts'
import { type LoadedShard, planRecovery, type RecoveryPlan } from './plan.ts'
import { interrupted, Survivor } from './survivor.ts'
import { SURVIVOR_CALL_MS } from './timings.ts'

const KEYS_PER_CALL = 10_000
const CONCURRENT_PROPOSALS = 32
/**
 * This many survivors start as learners of a restarted shard, so that they copy it before the
 * rebalancer has planned its members.
 */
const FIRST_LEARNERS = 2

export class Recovery {
  private readonly deps: Dependencies
  private readonly survivor: Survivor
  private readonly lastContact: LastContact
  private readonly runs = new PrioritySemaphore(1)

  constructor(deps: Dependencies) {
    this.deps = deps
    this.survivor = new Survivor(deps)
    this.lastContact = new LastContact(deps)
    serveHeldSegments(deps)
    serveOpenCopies(deps)
  }

  async recover(names: readonly string[], dryRun: boolean): Promise<RecoveryReport> {
    if (names.length === 0)
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'a recovery needs at least one lost broker; name the brokers whose disks are gone for good',
      )
    return await this.runs.run(async () => {
      const census = await takeCensus(this.deps, names)
      const { report } = await planRecovery(this.deps, census, 'preview')
      return dryRun || !report.isNeeded ? report : await this.run(census)
    })
  }

  async readOrphans(from: OrphanPosition): Promise<OrphanPage | undefined> {
    for (const [node, broker] of await this.brokers()) {
      if (broker < from.broker) continue
      const at = broker === from.broker ? from : { broker, segment: 0, entry: 0 }
      const { page } = await this.deps.calls.call(node, READ_ORPHANS, at, SURVIVOR_CALL_MS)
      if (page !== undefined) return page
    }
    return undefined
  }

  resumeCollection(): Promise<void> {
    const { metadata, calls, ports } = this.deps
    return this.runs.run(async () => {
      // The read barrier fails while a recovery is unfinished, so collection cannot resume too
      // early.
      await metadata.readBarrierOnAll()
      await this.propose({ kind: 'ResumeCollection' })
      const brokers = await this.brokers()
      const results = await Promise.allSettled(
        brokers.map(([node]) => calls.call(node, RELEASE, {}, SURVIVOR_CALL_MS)),
      )
      const silent = brokers
        .filter((_, i) => results[i]?.status === 'rejected')
        .map(([, number]) => number)
      if (silent.length > 0) {
        throw new EastGuardError(
          'RECOVERY_REFUSED',
          `collection has resumed, but these brokers have not confirmed it: ${silent.join(', ')}`,
          { hint: 'start them, and run resume-collection again' },
        )
      }
      ports.log.info('an operator has resumed garbage collection')
    })
  }

  /** The ids and numbers of all brokers that may hold orphans, by number. */
  private async brokers(): Promise<readonly (readonly [NodeId, number])[]> {
    await this.deps.shards.readBarrier(CLUSTER_SHARD)
    const { options, metadata } = this.deps
    const { nodes, cluster } = metadata.state
    const peers = options
      .others()
      .filter(
        ({ nodeId, state }) =>
          state === 'alive' && cluster?.recovery?.banned.includes(nodeId) !== true,
      )
    const running = [options.nodeId, ...peers.map(({ nodeId }) => nodeId)]
    // The recovery may have lost a survivor's registration. That broker registers again, so the
    // error is retriable.
    const unregistered = running.find((node) => !nodes.has(node))
    if (unregistered !== undefined)
      throw new EastGuardError('NOT_READY', `broker ${unregistered} has not registered yet`)
    return [...nodes]
      .filter(([node, { role }]) => role !== 'removed' || running.includes(node))
      .map(([node, { number }]) => [node, number] as const)
      .sort((a, b) => a[1] - b[1])
  }

  private async run(preview: Census): Promise<RecoveryReport> {
    const { calls, ports, options, metadata } = this.deps
    const run = toHex(ports.random.bytes(8))
    const { lost } = preview
    for (const node of preview.survivors)
      await calls.call(node, PREPARE, { run, lost }, SURVIVOR_CALL_MS)
    await sleep(ports.clock, options.segmentTiming.leaseGraceMs)
    const census = await takeCensus(
      this.deps,
      preview.named.map(({ nodeId }) => nodeId),
    )
    const plan = await planRecovery(this.deps, census, 'final')
    // A survivor that restarted after its survey may have supplied less data than it reported, so
    // every survivor must still know this run.
    for (const node of census.survivors) {
      if (
        census.surveys.get(node)?.run !== run ||
        (await callInParts(calls, node, SURVEY, {})).run !== run
      )
        throw interrupted()
    }
    await this.listOrphans(census, plan)
    const { shards, losses, orphanedSegments } = plan.report
    ports.log.warn('recovering the metadata', {
      lost,
      shards,
      losses: losses.length,
      orphanedSegments,
    })
    const restart = (some: readonly LoadedShard[]): Promise<void> =>
      this.survivor.restartShards(
        run,
        some.map((each) => [each.shard, this.snapshotOf(each, census)]),
      )
    // Shard 0 comes first, because brokers that join later learn of the ban and the suspension there.
    const declaration = { kind: 'DeclareLost', nodes: lost } as const
    const first = plan.restarts.find(({ shard }) => shard === CLUSTER_SHARD)
    if (first === undefined) await this.propose(declaration)
    else {
      declareLost(first.state, declaration)
      await restart([first])
    }
    await restart(plan.restarts.filter((each) => each !== first))
    await metadata.readBarrierOnAll()
    await forEachConcurrently(plan.commands, CONCURRENT_PROPOSALS, (command) =>
      this.propose(command),
    )
    return plan.report
  }

  private async listOrphans({ survivors }: Census, { orphans }: RecoveryPlan): Promise<void> {
    for (const node of survivors) {
      const keys = orphans.filter((copy) => copy.node === node).map(({ key }) => key)
      while (keys.length > 0)
        await this.deps.calls.call(
          node,
          ADD_ORPHANS,
          keys.splice(0, KEYS_PER_CALL),
          SURVIVOR_CALL_MS,
        )
    }
  }

  private snapshotOf({ state, start }: LoadedShard, { survivors, serverOf }: Census): Snapshot {
    const { nodeId } = this.deps.options
    const learners = onePerServer([nodeId, ...survivors], serverOf).slice(1, 1 + FIRST_LEARNERS)
    skipAhead(state)
    return { members: { voters: [nodeId], learners }, data: encodeSnapshot(state), ...start }
  }

  private async propose(command: Command): Promise<void> {
    const result = await this.deps.metadata.propose(command)
    if (!result.ok && result.code !== 'UNKNOWN_TOPIC')
      throw new EastGuardError(result.code, result.message)
  }
}
