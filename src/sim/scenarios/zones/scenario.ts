// Zones scenario: an operator takes brokers away the moment the cluster says that it is safe. The
// clients must then find everything working, and in the end the full margin must return.

import type { Hashes } from '../../../base/hashes.ts'
import type { Admin } from '../../../client/api.ts'
import { showMargin } from '../../../model/cluster/margin.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { NodeRole } from '../../../model/topic/metadata.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { ServerChecker } from '../../checkers/servers.ts'
import { untilNone } from '../../context.ts'
import type { Loop } from '../../simulation.ts'
import { expected } from '../../workloads/client.ts'
import { Probe } from '../../workloads/probe.ts'
import { ScenarioRun } from '../run.ts'
import { withLogins, ZonedBrokers } from './cluster.ts'
import type { Step, ZonesPlan } from './plan.ts'

const LEAST_DOWN_MS = 200
const WAIT_MS = 150_000
const CHECK_MS = 90_000
const PLACEMENT_CHECK_MS = 250
const SLOW_DISK_MS = 30_000
const RUN_MS_MAX = 3_600_000

export class ZonesRun extends ScenarioRun<ZonesPlan> {
  private readonly brokers: ZonedBrokers
  private readonly clients: Probe
  private readonly admin: Admin
  private readonly placement: ServerChecker
  /** Identities whose disks are gone, and that the operator has not removed yet. */
  private readonly wiped: NodeId[] = []

  constructor(plan: ZonesPlan, loop: Loop, hashes: Hashes) {
    super(plan, loop, withLogins(hashes))
    const { layout, repairDelayMs, replaceMs } = plan
    this.brokers = new ZonedBrokers(this, {
      zones: layout.zones,
      cores: layout.cores,
      repairDelayMs,
      replaceMs,
      voters: 0,
    })
    this.placement = new ServerChecker(this.brokers.servers, this)
    this.clients = new Probe(this.world.clock, this.brokers.connect)
    this.admin = this.brokers.connect().admin()
  }

  protected async execute(): Promise<void> {
    for (const server of this.brokers.servers) server.start()
    if (this.plan.layout.cores !== undefined) this.checkEvery(PLACEMENT_CHECK_MS, this.placement)
    await this.untilAll('the operator', [this.operate()], RUN_MS_MAX)
    this.count('acknowledged', this.clients.acknowledged)
  }

  private async operate(): Promise<void> {
    await this.caughtUp()
    await this.clients.start()
    await this.check()
    for (const step of this.plan.steps) {
      this.trace(`step: ${JSON.stringify(step)}`)
      await this.take(step)
    }
    await this.settle()
    await this.check()
  }

  private async take(step: Step): Promise<void> {
    const { zones } = this.plan.layout
    const { order } = step
    const [first = 0, ...others] = order
    const zone = order.filter((broker) => zones[broker] === zones[first])
    switch (step.kind) {
      case 'stop-when-caught-up':
        await this.caughtUp()
        if (step.isGraceful) await this.brokers.stop(first)
        return this.outage([first], step)
      case 'can-stop': {
        const victims = step.count === 'zone' ? zone : order.slice(0, step.count)
        await this.canStop(victims)
        return this.outage(victims, step)
      }
      case 'lose-margin':
      case 'lose-zone':
        return this.outage(
          await this.withinMargin(order, step.kind === 'lose-zone' ? zone : undefined),
          step,
        )
      case 'replace-three':
        return this.replaceThree(step)
      case 'drain-and-crash':
        await this.caughtUp()
        await this.setRole(this.nodeOf(first), 'draining')
        await this.sleep(step.downMs)
        await this.outage(await this.withinMargin(others, undefined), { ...step, downMs: 1 })
        return this.undoDrain(first)
      case 'drain-and-stop':
        await this.drainAndStop(first, others, step)
        return this.undoDrain(first)
      case 'decommission':
        await this.caughtUp()
        await this.setRole(this.nodeOf(first), 'draining')
        await this.sleep(step.downMs)
        await this.setRole(this.nodeOf(first), 'removed')
        await this.canStop([first])
        return this.outage([first], { ...step, returns: 'renamed' })
      case 'restart-all':
        return this.outage(order, { ...step, returns: 'intact', downMs: 0 })
      case 'settle':
        return this.settle()
      case 'add-core':
        await this.caughtUp()
        await this.brokers.stop(first)
        this.brokers.server(first).addCore()
        return this.outage([first], { ...step, returns: 'intact' })
      case 'remove-core':
      case 'undo-core-drain':
        return this.drainCore(step)
    }
  }

  /** Drains the highest core of the first server that has several. */
  private async drainCore(step: Step): Promise<void> {
    await this.caughtUp()
    const server = step.order
      .map((broker) => this.brokers.server(broker))
      .find(({ cores }) => cores.length > 1)
    const node = server?.nodeIds.at(-1)
    if (server === undefined || node === undefined) return
    this.count(step.kind)
    await this.setRole(node, 'draining')
    await this.sleep(step.downMs)
    if (step.kind === 'undo-core-drain') {
      await this.setRole(node, 'member')
      return this.settle()
    }
    await this.setRole(node, 'removed')
    await this.waitFor('the core holds nothing', async () =>
      server.nodeIds.includes(node) ? node : undefined,
    )
  }

  private async replaceThree(step: Step & { readonly kind: 'replace-three' }): Promise<void> {
    const returns = step.returns === 'intact' ? 'empty' : step.returns
    // Cached segments would be copied at once.
    if (step.copyMs > 0) await this.take({ ...step, kind: 'restart-all' })
    let delay: Promise<void> | undefined
    for (const broker of step.order.slice(0, 3)) {
      await (step.pacedBy === 'probe' ? this.caughtUp() : this.canStop([broker]))
      delay ??= this.brokers.delayCopies(step.copyMs)
      await this.outage([broker], { ...step, returns, downMs: 0 })
    }
    await delay
    await this.check()
  }

  /** The margin that the drain has promised must arrive, and must be true. */
  private async drainAndStop(broker: number, others: readonly number[], step: Step): Promise<void> {
    await this.settle()
    await this.setRole(this.nodeOf(broker), 'draining')
    const { afterDrains } = await this.admin.describeMargin()
    await this.canStop([broker])
    await this.brokers.stop(broker)
    await this.waitFor(`the cluster can lose ${showMargin(afterDrains)}`, async () => {
      const { brokers, survivesZone, reason } = await this.admin.describeMargin()
      const isKept = brokers >= afterDrains.brokers && (survivesZone || !afterDrains.survivesZone)
      return isKept ? undefined : reason
    })
    const victims = [broker, ...others.slice(0, afterDrains.brokers)]
    await this.outage(victims, { ...step, returns: 'intact', downMs: 1 })
  }

  private async undoDrain(broker: number): Promise<void> {
    await this.setRole(this.nodeOf(broker), 'member')
    if (exempt('copies-after-undone-drain')) await this.settle()
  }

  private async outage(victims: readonly number[], step: Step): Promise<void> {
    const { brokers } = this
    this.count(step.kind)
    this.count(`losses of ${Math.min(3, victims.length)}`)
    for (const broker of victims) brokers.powerOff(broker)
    if (step.downMs > 0) await Promise.all([this.check(), this.sleep(step.downMs)])
    await this.sleep(LEAST_DOWN_MS)
    for (const broker of victims) {
      if (step.returns !== 'intact') this.wiped.push(this.nodeOf(broker))
      brokers.bringBack(broker, step.returns)
    }
    await this.waitFor(
      'the brokers are ready',
      async () => brokers.servers.find(({ ready }) => !ready)?.first.host,
    )
    for (const broker of victims)
      for (const core of brokers.server(broker).cores) core.slowDown(step.latencyMs, SLOW_DISK_MS)
  }

  private async check(): Promise<void> {
    const late = this.world.clock.after(CHECK_MS, () =>
      this.violation('a topic, group or transaction does not work, or lacks a record'),
    )
    await this.clients.check((error) => this.trace(`clients: ${error}`))
    late.cancel()
    this.trace('clients: everything works')
  }

  private caughtUp(): Promise<void> {
    return this.waitFor('all brokers have caught up', async () => this.brokers.notCaughtUp)
  }

  private canStop(victims: readonly number[]): Promise<void> {
    return this.waitFor('can-stop agrees', async () => {
      const { risks } = await this.admin.describeMargin(
        victims.map((broker) => this.nodeOf(broker)),
      )
      return risks[0]?.message
    })
  }

  private async withinMargin(
    order: readonly number[],
    zone: readonly number[] | undefined,
  ): Promise<readonly number[]> {
    let victims: readonly number[] = []
    await this.waitFor('there is a margin', async () => {
      const { brokers, survivesZone, reason } = await this.admin.describeMargin()
      if (zone !== undefined && survivesZone) victims = zone
      else if (zone === undefined || !this.plan.layout.survivesZone)
        victims = order.slice(0, brokers)
      return victims.length > 0 ? undefined : reason
    })
    return victims
  }

  private async settle(): Promise<void> {
    const { brokers, survivesZone } = this.plan.layout
    await this.caughtUp()
    for (const node of this.wiped.splice(0)) await this.setRole(node, 'removed')
    await this.waitFor('the full margin has returned', async () => {
      const margin = await this.admin.describeMargin()
      const isFull = margin.brokers === brokers && margin.survivesZone === survivesZone
      return isFull && !margin.isReduced && margin.movingShards === 0
        ? this.placement.unfinishedMove()
        : JSON.stringify(margin)
    })
  }

  private setRole(node: NodeId, role: NodeRole): Promise<void> {
    return this.waitFor(`${node} is ${role}`, async () => {
      await this.admin.setBrokerRole(node, role)
      return undefined
    })
  }

  private nodeOf(broker: number): NodeId {
    return this.brokers.machine(broker).nodeId as NodeId
  }

  private waitFor(what: string, obstacle: () => Promise<string | undefined>): Promise<void> {
    const onError = (error: unknown): string => expected(error).message
    return untilNone(this, what, () => obstacle().catch(onError), WAIT_MS)
  }
}
