// `eg-cli rolling-restart`: restarts one server after another with the operator's own command.
//
// It stores no progress. The server that has run longest goes first, so a second run begins where
// the first one stopped.

import type { Command } from 'commander'
import {
  coresBeside,
  onePerServer,
  serverOfListed,
  unitAmong,
} from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'
import { UsageError, withContext } from '../failure.ts'
import { type Json, plural } from '../output.ts'
import { duration, timeoutOption } from './arguments.ts'
import { brokerNamed } from './broker-names.ts'
import { ClusterWatch, type Processes } from './cluster-watch.ts'
import {
  type AcceptedRisks,
  checkFeatureLevel,
  isExpected,
  notCaughtUp,
  risksOfStopping,
} from './restart-checks.ts'
import { RestartLock } from './restart-lock.ts'
import { restartServer } from './restart-server.ts'
import { type Core, showNamedServer } from './servers.ts'

const HELP = `
The command runs in sh, once for each server, with the variables BROKER_NAME,
BROKER_NUMBER, BROKER_NODE_ID, BROKER_HOST, BROKER_PORT, BROKER_HOST_LABEL and
BROKER_ZONE. Put it in single quotes:

  eg-cli rolling-restart --exec 'ssh -- "$BROKER_HOST" sudo systemctl restart eastguard'`

interface Flags extends AcceptedRisks {
  readonly exec?: string
  readonly timeout: number
  readonly minUptime?: number
  readonly dryRun?: true
}

export function addRollingRestartCommand(program: Command, context: () => CommandContext): void {
  program
    .command('rolling-restart')
    .description('restart or upgrade one server at a time with your own command')
    .argument('[brokers...]', 'only the servers of these brokers, in this order')
    .option('--exec <command>', 'the shell command that restarts one server')
    .option('--min-uptime <duration>', 'skip servers that have run for less than this', duration)
    .addOption(timeoutOption(600))
    .option('--ignore-single-replica', 'accept that topics with one replica go offline')
    .option('--allow-downtime', 'accept an outage if the cluster is too small to avoid one')
    .option('--dry-run', 'check the cluster and show the order, but restart nothing')
    .addHelpText('after', HELP)
    .action(async (names: readonly string[], flags: Flags) => {
      if (!flags.dryRun && (flags.exec ?? '').trim() === '')
        throw new UsageError('rolling-restart needs --exec with the command that restarts a server')
      const made = context()
      const watch = await ClusterWatch.open(made)
      await checkFeatureLevel(made)
      await new RollingRestart(watch, flags).run(names)
    })
}

class RollingRestart {
  private readonly context: CommandContext
  private readonly watch: ClusterWatch
  private readonly flags: Flags
  /** A dry run takes none. */
  private readonly lock: RestartLock | undefined
  private readonly restarted: Core[] = []
  /** From the latest check. */
  private processes: Processes = new Map()

  constructor(watch: ClusterWatch, flags: Flags) {
    this.context = watch.latest.context
    this.watch = watch
    this.flags = flags
    this.lock = flags.dryRun ? undefined : new RestartLock(watch)
  }

  async run(names: readonly string[]): Promise<void> {
    // A wrong name fails at once, but the servers are certain only when no broker is joining.
    this.serversNamed(names)
    if (this.lock === undefined) await this.planAndRestart(names)
    else await this.lock.during(this.flags.timeout, () => this.planAndRestart(names))
  }

  private async planAndRestart(names: readonly string[]): Promise<void> {
    const { out } = this.context
    const { dryRun = false, minUptime = 0 } = this.flags
    await this.awaitSafety('not all brokers were up and had caught up', [])
    const chosen = this.serversNamed(names)
    if (names.length === 0) chosen.sort((a, b) => this.uptimeOf(b) - this.uptimeOf(a))
    const planned = chosen.filter((server) => this.uptimeOf(server) >= minUptime)
    const skipped = chosen.filter((server) => !planned.includes(server))
    for (const server of skipped) out.note(`skipping ${this.show(server)}, which started recently`)
    await this.awaitSafety('it did not become safe to stop a server', planned, 0)
    if (!dryRun) await this.restartAll(planned)
    if (out.json) {
      await out.document({
        dry_run: dryRun,
        servers: planned.map((server) => this.fieldsOf(server)),
        skipped: skipped.map((server) => this.fieldsOf(server)),
      })
    } else if (dryRun) {
      for (const server of planned) await out.line(`would restart ${this.show(server)}`)
    } else {
      await out.line(`restarted ${plural(planned.length, unitAmong(this.watch.latest.brokers))}`)
    }
  }

  private serversNamed(names: readonly string[]): Core[] {
    const expected = this.watch.latest.brokers.filter(isExpected)
    const named = names.length === 0 ? expected : names.map((name) => brokerNamed(name, expected))
    return onePerServer(named, serverOfListed).map((one) => coresBeside(one, expected)[0] ?? one)
  }

  private async restartAll(planned: readonly Core[]): Promise<void> {
    try {
      for (const [i, server] of planned.entries())
        await this.restart(server, `[${i + 1}/${planned.length}]`)
    } catch (error) {
      const numbers = planned.map(({ nodeNumber }) => nodeNumber)
      const remaining = numbers.splice(this.restarted.length)
      const advice =
        remaining.length === 0
          ? 'every server was restarted; describe-cluster shows whether the last has caught up'
          : `to continue, start any broker that is down, and run 'rolling-restart ${remaining.join(' ')}' with the same options`
      throw withContext(error, { where: '', advice, detail: { restarted: numbers, remaining } })
    }
  }

  private async restart(planned: Core, step: string): Promise<void> {
    const { context, watch, flags } = this
    const subject = this.show(planned)
    await this.awaitSafety(`it did not become safe to stop ${subject}`, [planned], 0)
    // Its address may have changed since the plan was made.
    const server = brokerNamed(planned.nodeId, watch.latest.brokers)
    context.out.note(`${step} restarting ${subject}`)
    const { exec: command = '', timeout: timeoutS } = flags
    const before = this.processes
    await restartServer(context, { watch, server, before, command, timeoutS })
    this.restarted.push(server)
    await this.awaitSafety(`${subject} has restarted, but the cluster has not caught up`, [])
    this.checkOthersKeptRunning(server, before)
    const version = this.versionOf(server)
    context.out.note(`${step} ${subject} has caught up${version ? ` and runs ${version}` : ''}`)
  }

  /** A command that restarts several servers would cause an outage at every step. */
  private checkOthersKeptRunning(server: Core, before: Processes): void {
    const other = this.watch.latest.brokers.find((broker) => {
      const [old, now] = [before.get(broker.nodeId), this.processes.get(broker.nodeId)]
      const hasRestarted = old !== undefined && now !== undefined && now.boot > old.boot
      return hasRestarted && isExpected(broker) && serverOfListed(broker) !== serverOfListed(server)
    })
    if (other === undefined) return
    throw new Error(
      `${this.show(other)} also restarted during the restart of ${this.show(server)}; either it failed, or the command restarts more than one server`,
    )
  }

  /** Waits until all brokers have caught up, and any one of `stopping` can be stopped. */
  private awaitSafety(
    failure: string,
    stopping: readonly Core[],
    stableMs?: number,
  ): Promise<void> {
    const servers = stopping.map((server) => this.show(server)).join(' or ')
    return this.watch.until({
      goal:
        servers === '' ? 'all brokers are up and have caught up' : `it is safe to stop ${servers}`,
      failure,
      timeoutS: this.flags.timeout,
      ...(stableMs !== undefined && { stableMs }),
      obstacles: async (view) => {
        this.processes = await this.watch.processes()
        let obstacles = notCaughtUp(view, this.processes)
        for (const server of stopping)
          if (obstacles.length === 0) obstacles = await risksOfStopping(view, server, this.flags)
        if (obstacles.length === 0 && stopping.length > 0) await this.lock?.confirm()
        return obstacles
      },
    })
  }

  private uptimeOf({ nodeId }: Core): number {
    const { uptimeMs = Number.MAX_SAFE_INTEGER } = this.processes.get(nodeId) ?? {}
    return uptimeMs
  }

  private versionOf({ nodeId }: Core): string | undefined {
    return this.processes.get(nodeId)?.version
  }

  private show(server: Core): string {
    return showNamedServer(server, this.watch.latest.brokers)
  }

  private fieldsOf(server: Core): Json {
    return {
      node_id: server.nodeId,
      node_number: server.nodeNumber,
      display_name: server.displayName,
      brokers: coresBeside(server, this.watch.latest.brokers).map(({ nodeNumber }) => nodeNumber),
      version: this.versionOf(server) ?? null,
    }
  }
}
