// Recovery scenario: most brokers are lost for good, and an operator follows the runbook.

import type { Hashes } from '../../../base/hashes.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import type { RecoveryReport } from '../../../model/cluster/recovery.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { untilNone } from '../../context.ts'
import type { Machine } from '../../machine.ts'
import { type Loop } from '../../simulation.ts'
import { expected } from '../../workloads/client.ts'
import { Probe } from '../../workloads/probe.ts'
import { RecoveryHistory } from '../../workloads/recovery.ts'
import { ScenarioRun } from '../run.ts'
import { withLogins, ZonedBrokers } from '../zones/cluster.ts'
import type { RecoveryPlan, Step } from './plan.ts'

const DOWN_MS = 500
const WAIT_MS = 120_000
/** Long enough for fail-overs, and for the others to declare a broker dead. */
const DETECTION_MS = 15_000
const CONTACT_MS = 65_000
const RUN_MS_MAX = 900_000

export class RecoveryRun extends ScenarioRun<RecoveryPlan> {
  private readonly brokers: ZonedBrokers
  private readonly history: RecoveryHistory
  private survivors: readonly Machine[] = []
  private lost: readonly number[] = []

  constructor(plan: RecoveryPlan, loop: Loop, hashes: Hashes) {
    super(plan, loop, withLogins(hashes))
    this.history = new RecoveryHistory(this.world.clock, plan)
    this.brokers = new ZonedBrokers(this, {
      zones: ' '.repeat(plan.brokers),
      repairDelayMs: RUN_MS_MAX,
      replaceMs: RUN_MS_MAX,
      voters: plan.voters,
    })
  }

  protected async execute(): Promise<void> {
    for (const machine of this.brokers.machines) machine.start()
    await this.untilAll('the operator', [this.operate()], RUN_MS_MAX)
    for (const [event, times] of Object.entries(this.history.counts)) this.count(event, times)
  }

  private async operate(): Promise<void> {
    const { brokers, history, plan } = this
    await this.caughtUp()
    await this.withClient((client) => history.use(client, 'early'))
    await this.caughtUp()
    await this.sleep(2000)
    this.chooseSurvivors()
    const nodes = this.lost.map((broker) => brokers.machine(broker).nodeId as NodeId)
    await this.lagAndLose()
    const report = await this.recover(nodes)
    this.trace(`operator: ${JSON.stringify(report)}`)
    if (plan.restarts) await this.restartSurvivors()
    if (!plan.replacesEarly) await this.returnAndReplace(report)
    await this.caughtUp()
    await this.withClient(async (client) => {
      if (!report.isNeeded)
        for (const node of nodes) await client.admin().setBrokerRole(node, 'removed')
      await history.export(client)
      await history.takeProducerIds(client)
      await history.check(client, report)
      await client.admin().resumeCollection()
      await this.waitFor(
        'the cluster is healthy',
        async () => (await client.admin().listAlerts())[0]?.message,
      )
      await history.check(client, report)
    })
    await this.waitFor('the files of missing topics are deleted', async () =>
      this.survivors
        .flatMap(({ disk }) => disk.paths())
        .find((path) => history.missingTopics.some((topic) => path.includes(`/${topic}-`))),
    )
    const clients = new Probe(this.world.clock, brokers.connect)
    await clients.start()
    await clients.check((error) => this.trace(`clients: ${error}`))
  }

  private chooseSurvivors(): void {
    const { machines } = this.brokers
    const voters = machines[0]?.shards?.stateMachineOf(CLUSTER_SHARD).members?.voters ?? []
    const first = exempt(
      'survivor-of-shard-0',
      machines.findIndex(({ nodeId }) => nodeId === voters[this.plan.seed % voters.length]),
    )
    const order = machines.map((_, i) => (first + i) % machines.length)
    this.survivors = order
      .slice(0, this.plan.survivors)
      .map((broker) => this.brokers.machine(broker))
    this.lost = order.slice(this.plan.survivors)
  }

  private async lagAndLose(): Promise<void> {
    const { brokers, history, plan } = this
    const lagging = this.survivors.slice(0, plan.lagging)
    if (lagging.length > 0) await this.leaveBehind(lagging)
    await this.withClient((client) => history.use(client, 'late'))
    const writing = history.writeAll(brokers.connect().producer({ deliveryTimeoutMs: 8000 }), 100)
    await this.sleep(plan.seed % 100)
    for (const broker of this.lost) brokers.powerOff(broker)
    await Promise.allSettled([writing, this.sleep(DETECTION_MS)])
    history.isUnwitnessed = false
    this.brokers.isRecovering = true
    this.world.network.calm()
    for (const machine of plan.crashesEarlier ? lagging : [])
      brokers.bringBack(brokers.machines.indexOf(machine), 'intact')
    await this.survivorsReady()
    if (plan.lagging === plan.survivors) await this.sleep(this.contactMs)
    if (plan.restarts) await this.restartSurvivors()
    if (plan.replacesEarly) for (const broker of this.lost) brokers.bringBack(broker, 'empty')
  }

  /** In half of the runs, enough time for a broker to try to record its last contact. */
  private get contactMs(): number {
    return this.plan.seed % 4 < 2 ? 0 : CONTACT_MS
  }

  /** Crashes the survivors or cuts them off, with writes in flight, while the others go on. */
  private async leaveBehind(lagging: readonly Machine[]): Promise<void> {
    const { brokers, history, plan } = this
    await this.sleep(this.contactMs)
    const writing = this.withClient((client) => history.writeAll(client.producer(), 4))
    await this.sleep(plan.seed % 40)
    const clients = Array.from({ length: 9 }, (_, i) => `client-${i}`)
    const hosts = [...brokers.machines.map(({ host }) => host), ...clients]
    for (const machine of lagging) {
      if (plan.crashesEarlier) brokers.powerOff(brokers.machines.indexOf(machine))
      for (const other of plan.crashesEarlier ? [] : hosts) {
        if (other === machine.host) continue
        this.world.network.cut(machine.host, other)
        this.world.network.cut(other, machine.host)
      }
    }
    history.isUnwitnessed = plan.lagging === plan.survivors
    this.count(plan.crashesEarlier ? 'earlier crashes' : 'earlier cuts')
    await Promise.all([writing, this.sleep(DETECTION_MS)])
  }

  private async recover(nodes: readonly NodeId[]): Promise<RecoveryReport> {
    const call = (dryRun: boolean): Promise<RecoveryReport> =>
      this.withClient((client) => client.admin().recoverMetadata(nodes, { dryRun }))
    const persist = async (dryRun: boolean): Promise<RecoveryReport> => {
      let report: RecoveryReport | undefined
      await this.waitFor('the recovery answers', async () => {
        report = await call(dryRun)
        return undefined
      })
      return report as RecoveryReport
    }
    const { isNeeded, shards } = await persist(true)
    for (const step of this.plan.steps) {
      const attempt = (): Promise<unknown> =>
        call(false).catch((error: unknown) => {
          this.trace(`operator: ${expected(error, 'RECOVERY_REFUSED').message}`)
          this.count('interrupted recoveries')
        })
      await Promise.all([attempt(), this.disturb(step, attempt)])
      for (const machine of this.survivors) machine.clearFaults()
      await this.survivorsReady()
    }
    const report = await persist(false)
    this.brokers.isRecovering = false
    return { ...report, isNeeded, shards }
  }

  private async disturb(
    { kind, survivor, afterMs, operations }: Step,
    attempt: () => Promise<unknown>,
  ): Promise<void> {
    const machine = this.survivors[survivor] as Machine
    const crash = (): void => machine.kill({ keepUnsynced: false }, DOWN_MS, 'crashes')
    if (kind === 'crash-at-write') return machine.crashAfter(operations, crash)
    await this.sleep(afterMs)
    if (kind === 'crash') crash()
    else await attempt()
  }

  /** Together, the lost brokers are a majority of the old cluster. */
  private async returnAndReplace({ isNeeded }: RecoveryReport): Promise<void> {
    const { brokers, lost } = this
    for (const broker of isNeeded ? lost : []) {
      const machine = brokers.machine(broker)
      machine.restore(machine.disk.snapshot(), 0, 'at its loss')
      brokers.bringBack(broker, 'intact')
      this.count('refused returns')
    }
    await this.waitFor(
      'the lost brokers refuse to run',
      async () =>
        lost.map((broker) => brokers.machine(broker)).find(({ refuses }) => isNeeded && !refuses)
          ?.host,
    )
    for (const broker of lost) brokers.bringBack(broker, 'empty')
  }

  private restartSurvivors(): Promise<void> {
    for (const machine of this.survivors) machine.kill({ keepUnsynced: false }, DOWN_MS, 'crashes')
    return this.survivorsReady()
  }

  private survivorsReady(): Promise<void> {
    return this.waitFor(
      'the survivors are ready',
      async () => this.survivors.find(({ ready }) => !ready)?.host,
    )
  }

  private caughtUp(): Promise<void> {
    return this.waitFor('all brokers have caught up', async () => this.brokers.notCaughtUp)
  }

  private async withClient<T>(work: (client: EastGuardClient) => Promise<T>): Promise<T> {
    const client = this.brokers.connect()
    try {
      return await work(client)
    } finally {
      await client.close()
    }
  }

  private waitFor(what: string, obstacle: () => Promise<string | undefined>): Promise<void> {
    const onError = (error: unknown): string =>
      expected(error, exempt('recovery-refused', 'RECOVERY_REFUSED')).message
    return untilNone(this, what, () => obstacle().catch(onError), WAIT_MS)
  }
}
