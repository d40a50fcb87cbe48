// Half-failures scenario: one fault at a time lasts for up to minutes, with the default timings.
// Topics must pause once, new clients must work, an alert must name the fault, and whatever the
// cluster calls safe to stop must be safe.

import type { Margin } from '../../../model/cluster/margin.ts'
import type { Alert } from '../../../model/cluster/monitoring.ts'
import type { NodeId } from '../../../model/ids.ts'
import { Pauses } from '../../checkers/pauses.ts'
import type { Settings } from '../../cluster.ts'
import { untilNone } from '../../context.ts'
import { type HalfFailure, injectHalfFailure } from '../../faults/half-failures.ts'
import { brokerHost, membershipOf } from '../../settings.ts'
import type { Loop } from '../../simulation.ts'
import { kafkaSettings } from '../../workloads/kafka-client.ts'
import { ScenarioRun } from '../run.ts'
import { Clients } from './clients.ts'
import type { Failover, HalfFailuresPlan, Step } from './plan.ts'

/** The promises of docs/reference/failures.md. */
const PAUSE_MS: Readonly<Record<HalfFailure['kind'], number>> = {
  'hung-disk': 5000,
  'closed-port': 10_000,
  'large-packets': 15_000,
  'partial-cut': 10_000,
  'cut-off': 10_000,
  'no-datagrams': 0,
}
/** Gossip takes several seconds to report a broker without power, which an excluded one then replaces. */
const STOP_PAUSE_MS = 20_000
/** Includes the time-outs of a client whose first seed is the faulty broker. */
const NEW_CLIENT_MS = 30_000
/** Longer than the time-outs, so that the verdict is not a wrong one. */
const AWAY_MS = 4000
const ALERT_MS = 20_000
const SETTLE_MS = 150_000
const CHECK_MS = 50
const RUN_MS_MAX = 3_600_000

export class HalfFailuresRun extends ScenarioRun<HalfFailuresPlan> {
  protected override readonly eventsMax: number = 50_000_000
  private readonly pauses = new Pauses(this)
  private readonly clients = new Clients(this, this.pauses)

  constructor(plan: HalfFailuresPlan, loop: Loop) {
    const { zones } = plan
    super(plan, loop, { brokers: zones.length, settings: (broker) => settingsOf(zones, broker) })
  }

  protected async execute(): Promise<void> {
    this.checkEvery(CHECK_MS, this.pauses)
    await this.untilAll('the operator', [this.operate()], RUN_MS_MAX)
  }

  private async operate(): Promise<void> {
    await this.cluster.startAll()
    await this.settle()
    await this.clients.start(this.plan.idleTopics)
    await this.clients.deploy(0)
    for (const failover of this.plan.failovers) await this.failOver(failover)
    for (const step of this.plan.steps) {
      await this.sleep(10_000)
      await this.take(step)
    }
    await this.within('reading the topics', SETTLE_MS, this.clients.stopAndRead())
  }

  private async failOver({ fault, broker, afterMs }: Failover): Promise<void> {
    const machine = this.cluster.machine(broker)
    await this.sleep(afterMs)
    this.count(fault)
    this.pauses.takeLongestMs()
    this.pauses.allowFailover(fault)
    if (fault === 'crash') machine.kill({ keepUnsynced: true }, AWAY_MS)
    else machine.pause(AWAY_MS, true)
    await this.sleep(AWAY_MS - 1)
    this.trace(`the longest send took ${this.pauses.takeLongestMs()} ms`)
    this.pauses.allow(0)
    await this.settle()
  }

  private async take(step: Step): Promise<void> {
    const { fault, order } = step
    const endMs = this.nowMs() + step.forMs
    this.trace(`step: ${JSON.stringify(step)}`)
    this.count(fault.kind)
    this.pauses.takeLongestMs()
    const { began, end } = injectHalfFailure(this, fault)
    await began
    await this.allowPause(PAUSE_MS[fault.kind])
    await untilNone(this, 'an alert names the fault', () => this.missingAlert(step), ALERT_MS)
    for (const first of order) {
      await this.useNewClients(first)
    }
    await this.sleep(Math.max(0, endMs - this.nowMs()))
    const stopped = await this.stopWhatIsSafe(step)
    this.trace('the fault ends')
    end()
    this.pauses.allow(0)
    for (const broker of stopped) this.cluster.machine(broker).start()
    await this.settle()
  }

  private async allowPause(ms: number): Promise<void> {
    this.pauses.allow(ms)
    await this.sleep(ms)
    this.trace(`the longest send took ${this.pauses.takeLongestMs()} ms`)
  }

  private async useNewClients(first: number): Promise<void> {
    const seed = `that asks ${brokerHost(first)} first`
    await this.within(`an SDK client ${seed}`, NEW_CLIENT_MS, this.clients.deploy(first))
    const writes = this.clients.writeThroughKafka(first)
    await this.within(`a Kafka client ${seed}`, NEW_CLIENT_MS, writes)
  }

  private async within(what: string, ms: number, work: Promise<void>): Promise<void> {
    const startMs = this.nowMs()
    const late = this.world.clock.after(ms, () => this.violation(`${what} took over ${ms} ms`))
    await work
    late.cancel()
    this.trace(`${what} took ${Math.round(this.nowMs() - startMs)} ms`)
  }

  private async missingAlert({ fault, order: [first = 0] }: Step): Promise<string | undefined> {
    await using client = this.clients.connect(first)
    const alerts = await client.admin().listAlerts()
    const isFalse = ({ severity }: Alert): boolean =>
      fault.kind === 'no-datagrams' && severity === 'critical'
    const falseAlarm = alerts.find(isFalse)
    if (falseAlarm !== undefined) this.violation(`everything works, but ${falseAlarm.message}`)
    const isRight = ({ name, state }: Alert): boolean =>
      state === 'firing' && ALERTS[fault.kind].includes(name)
    return alerts.some(isRight) ? undefined : JSON.stringify(alerts.map(({ name }) => name))
  }

  /** Cuts the power of brokers that the cluster says it can lose, and returns them. */
  private async stopWhatIsSafe({ fault, order, asks }: Step): Promise<readonly number[]> {
    // Stopping the faulty broker would end the fault.
    const faulty = faultyBroker(fault)
    const candidates = order.filter((broker) => broker !== faulty)
    const victims = asks === 'margin' ? await this.withinMargin(candidates) : []
    if (asks === 'can-stop') {
      for (const broker of candidates)
        if (await this.canStop([...victims, broker])) victims.push(broker)
    }
    if (victims.length === 0) return []
    this.count('stops during a fault')
    for (const broker of victims) this.cluster.machine(broker).powerOff()
    await this.allowPause(STOP_PAUSE_MS)
    await this.useNewClients(order.find((broker) => !victims.includes(broker)) ?? 0)
    return victims
  }

  /** Believes the most optimistic broker. */
  private async withinMargin(candidates: readonly number[]): Promise<number[]> {
    const margins = await this.askAll([])
    this.trace(`margins: ${margins.map(({ brokers }) => brokers).join(', ')}`)
    return candidates.slice(0, Math.max(...margins.map(({ brokers }) => brokers)))
  }

  private async canStop(brokers: readonly number[]): Promise<boolean> {
    const nodes = brokers.map((broker) => this.cluster.machine(broker).nodeId as NodeId)
    return (await this.askAll(nodes)).some(({ risks }) => risks.length === 0)
  }

  private askAll(stopping: readonly NodeId[]): Promise<readonly Margin[]> {
    return Promise.all(
      this.cluster.machines.map(async (_, first) => {
        await using client = this.clients.connect(first)
        return await client.admin().describeMargin(stopping)
      }),
    )
  }

  /** Waits until the cluster is as it was before the fault. */
  private async settle(): Promise<void> {
    await using client = this.clients.connect(0)
    const obstacle = async (): Promise<string | undefined> => {
      await this.sleep(1000)
      const late = this.cluster.machines.find(({ notCaughtUp }) => notCaughtUp !== undefined)
      if (late !== undefined) return `${late.host}: ${late.notCaughtUp}`
      const [alert] = await client.admin().listAlerts()
      const { isReduced, movingShards, reason } = await client.admin().describeMargin()
      return alert?.message ?? (isReduced || movingShards > 0 ? reason : undefined)
    }
    await untilNone(this, 'the cluster is healthy', obstacle, SETTLE_MS)
  }
}

const ALERTS: Readonly<Record<HalfFailure['kind'], readonly string[]>> = {
  'hung-disk': ['DiskHung'],
  'closed-port': ['LinkBroken'],
  'large-packets': ['LinkBroken'],
  'partial-cut': ['LinkBroken'],
  'cut-off': ['BrokerDown'],
  'no-datagrams': ['GossipBlocked'],
}

/** The broker that has all of the fault, if there is one. */
function faultyBroker(fault: HalfFailure): number | undefined {
  if (fault.kind === 'hung-disk') return fault.broker
  const single = [fault.from, fault.to].filter((brokers) => brokers.length === 1)
  return single.length === 1 ? single[0]?.[0] : undefined
}

function settingsOf(zones: string, broker: number): Settings {
  const host = brokerHost(broker)
  return {
    displayName: host,
    defaultReplicationFactor: 3,
    metadataShards: 8,
    metadataTiming: { electionTimeoutMs: 1000, heartbeatMs: 200, timeoutMs: 4000 },
    membership: {
      ...membershipOf([0], 60_000),
      swim: {},
      stableMs: 2000,
      rackLabel: zones.charAt(broker),
      metadataReplicationFactor: 0,
    },
    kafka: kafkaSettings(host),
  }
}
