// The admin calls about brokers and the cluster as a whole.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import { type ClusterConfig, checkConfigChanges } from '../../model/cluster/config.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Alert, EventLoopTime } from '../../model/cluster/monitoring.ts'
import type { Moves } from '../../model/cluster/moves.ts'
import type { RegisteredBroker } from '../../model/cluster/processes.ts'
import type { RestartClaim, RestartLockHolder } from '../../model/cluster/restart-lock.ts'
import type { BrokerCore } from '../../model/cluster/servers.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import { checkTypedWindow } from '../../model/topic/typed-window.ts'
import {
  describeCores,
  describeEventLoops,
  describeMargin,
  describeMoves,
  describeProcesses,
  describeUsage,
  drainBroker,
  listAlerts,
  lockRestarts,
  setBrokerRole,
  unlockRestarts,
} from '../../wire/native/cluster.ts'
import * as config from '../../wire/native/config.ts'
import type { Message } from '../../wire/native/message.ts'
import type { Admin, CallOptions, ClusterInfo } from '../api.ts'
import { type Fields, invalidType, objectArgument } from '../validation/arguments.ts'
import { signalOption, timeoutOption } from '../validation/call-options.ts'
import { checkRole, claimArgument, nodeIdArgument } from './arguments.ts'
import type { ConfigChanges } from './config-api.ts'
import { ClusterRecovery } from './recovery.ts'

export const CALL_OPTIONS: readonly (keyof CallOptions)[] = ['timeoutMs', 'signal']

export abstract class ClusterBrokers extends ClusterRecovery {
  async describeConfig(options: CallOptions = {}): Promise<ClusterConfig> {
    const deadline = this.deadline('describeConfig', options)
    return await this.cluster.callForView(
      'describing the settings',
      config.describeConfig,
      {},
      deadline,
    )
  }

  async alterConfig(given: ConfigChanges, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('alterConfig', options)
    const changes = checkConfigChanges(
      Object.entries(objectArgument('changes', given))
        .filter(([, value]) => value !== undefined)
        .map(([key, value]) => ({ key, value: textOf(key, value) })),
    )
    for (const [key, value] of Object.entries(objectArgument('changes', given)))
      checkTypedWindow(key, value)
    const what = 'changing the settings'
    await this.change(what, config.alterConfig, { changes }, deadline)
  }

  async describeUpgrade(options: CallOptions = {}): Promise<UpgradeStatus> {
    const deadline = this.deadline('describeUpgrade', options)
    const what = 'describing the upgrade'
    return await this.cluster.callForView(what, config.finalizeUpgrade, { dryRun: true }, deadline)
  }

  async finalizeUpgrade(options: CallOptions = {}): Promise<UpgradeStatus> {
    const deadline = this.changeDeadline('finalizeUpgrade', options)
    const what = 'finalizing the upgrade'
    return await this.change(what, config.finalizeUpgrade, { dryRun: false }, deadline)
  }

  async describeCluster(options: CallOptions = {}): Promise<ClusterInfo> {
    const { cluster } = this
    const deadline = this.deadline('describeCluster', options)
    const answer = await cluster.describe('describing the cluster', deadline)
    const hello = cluster.at(undefined).hello
    return {
      ...answer,
      nodeId: hello?.nodeId ?? '',
      brokerVersion: hello?.brokerVersion ?? '',
    }
  }

  async listAlerts(options: CallOptions = {}): Promise<readonly Alert[]> {
    const deadline = this.deadline('listAlerts', options)
    return (await this.cluster.callForView('listing alerts', listAlerts, {}, deadline)).alerts
  }

  async describeUsage(options: CallOptions = {}): Promise<readonly BrokerUsage[]> {
    const deadline = this.deadline('describeUsage', options)
    return (await this.cluster.callForView('describing broker usage', describeUsage, {}, deadline))
      .brokers
  }

  async describeMoves(options: CallOptions = {}): Promise<Moves> {
    const deadline = this.deadline('describeMoves', options)
    return await this.cluster.callForView('describing moves', describeMoves, {}, deadline)
  }

  async describeCores(options: CallOptions = {}): Promise<readonly BrokerCore[]> {
    const deadline = this.deadline('describeCores', options)
    return (await this.cluster.callForView('describing cores', describeCores, {}, deadline)).brokers
  }

  async describeEventLoops(options: CallOptions = {}): Promise<readonly EventLoopTime[]> {
    const deadline = this.deadline('describeEventLoops', options)
    const what = 'describing the event loops'
    return (await this.cluster.callForView(what, describeEventLoops, {}, deadline)).brokers
  }

  async describeProcesses(options: CallOptions = {}): Promise<readonly RegisteredBroker[]> {
    const deadline = this.deadline('describeProcesses', options)
    const what = 'describing the processes'
    return (await this.cluster.callForView(what, describeProcesses, {}, deadline)).brokers
  }

  async describeMargin(nodes: readonly NodeId[] = [], options: CallOptions = {}): Promise<Margin> {
    const deadline = this.deadline('describeMargin', options)
    if (!Array.isArray(nodes))
      throw new EastGuardError('INVALID_ARGUMENT', 'describeMargin takes an array of node ids')
    const request = { stopping: nodes.map(nodeIdArgument) }
    return await this.cluster.callForView('measuring the margin', describeMargin, request, deadline)
  }

  async setBrokerRole(nodeId: NodeId, role: NodeRole, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('setBrokerRole', options)
    const request = { nodeId: nodeIdArgument(nodeId), role }
    checkRole(role)
    const what = `making broker ${nodeId} ${role}`
    await this.change(what, setBrokerRole, request, deadline)
  }

  async drainBroker(
    nodeId: NodeId,
    staying: readonly NodeId[],
    options: CallOptions = {},
  ): Promise<boolean> {
    const deadline = this.changeDeadline('drainBroker', options)
    if (!Array.isArray(staying))
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'drainBroker takes an array of node ids that stay',
      )
    const request = { nodeId: nodeIdArgument(nodeId), staying: staying.map(nodeIdArgument) }
    return (await this.change(`draining broker ${nodeId}`, drainBroker, request, deadline))
      .isDraining
  }

  async lockRestarts(
    claim: RestartClaim,
    options: CallOptions = {},
  ): Promise<RestartLockHolder | undefined> {
    const deadline = this.changeDeadline('lockRestarts', options)
    const { token, origin } = objectArgument('the claim', claim)
    const request = {
      token: claimArgument('token', token),
      origin: claimArgument('origin', origin),
    }
    return (await this.cluster.call('taking the restart lock', lockRestarts, request, deadline))
      .holder
  }

  async unlockRestarts(token: string, options: CallOptions = {}): Promise<void> {
    const deadline = this.changeDeadline('unlockRestarts', options)
    const request = { token: claimArgument('token', token) }
    await this.cluster.call('releasing the restart lock', unlockRestarts, request, deadline)
  }

  /** A call that must not reach the wrong cluster. */
  protected async change<Request, Response>(
    what: string,
    message: Message<Request, Response>,
    request: Request,
    deadline: Deadline,
  ): Promise<Response> {
    await this.cluster.checkSeeds(what, deadline)
    return await this.cluster.call(what, message, request, deadline)
  }

  protected deadline(call: keyof Admin, options: unknown): Deadline {
    return this.deadlineOf(this.cluster.callOptions.read(call, options, CALL_OPTIONS))
  }

  protected changeDeadline(call: keyof Admin, options: unknown): Deadline {
    return this.deadlineOf(this.cluster.callOptions.check(call, options, CALL_OPTIONS))
  }

  protected deadlineOf(options: Fields): Deadline {
    const { ports, settings } = this.cluster
    return deadlineIn(
      ports.clock,
      timeoutOption(options) ?? settings.requestTimeoutMs,
      signalOption(options),
    )
  }
}

function textOf(key: string, value: unknown): string | undefined {
  if (value === null) return undefined
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
    return String(value)
  throw invalidType(key, value, 'a string, a number, a boolean or null is needed')
}
