// Runs the operator's command for one server, and verifies that all of its cores have restarted.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { coresBeside } from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'
import { throwIfInterrupted } from '../failure.ts'
import type { ClusterWatch, Processes } from './cluster-watch.ts'
import { type Core, showNamedServer } from './servers.ts'
import { absence } from './settled.ts'

/** A command may return before the broker stops, as one that only asks a supervisor does. */
const STOP_WITHIN_S = 60

export interface Restart {
  readonly watch: ClusterWatch
  /** Its first core. */
  readonly server: Core
  readonly before: Processes
  readonly command: string
  readonly timeoutS: number
}

export async function restartServer(context: CommandContext, restart: Restart): Promise<void> {
  const { time } = context
  const { watch, server, before, timeoutS } = restart
  const subject = showNamedServer(server, watch.latest.brokers)
  const cores = coresBeside(server, watch.latest.brokers).filter(({ role }) => role !== 'removed')
  watch.avoid(cores)
  const beganMs = time.now()
  await runCommand(context, restart, subject)
  const stopWithinS = Math.min(STOP_WITHIN_S, timeoutS)
  const stopByMs = time.now() + 1000 * stopWithinS
  const unchanged = `${subject} is still the same process`
  const obstacleOf = (core: Core, processes: Processes): string | undefined => {
    if (core.state !== 'alive') return absence(core)
    const [old, now] = [before.get(core.nodeId), processes.get(core.nodeId)]
    if (now === undefined) return `broker ${core.nodeNumber} does not respond`
    const isNew = old === undefined ? now.uptimeMs < time.now() - beganMs : now.boot > old.boot
    if (isNew) return undefined
    return now.status?.obstacle ? `${subject} is stopping` : unchanged
  }
  await watch.until({
    goal: `${subject} has restarted`,
    failure: `${subject} has not returned`,
    timeoutS,
    stableMs: 0,
    async obstacles({ brokers }) {
      const processes = await watch.processes()
      const obstacles = cores.flatMap(({ nodeId, nodeNumber }) => {
        const core = brokers.find((broker) => broker.nodeId === nodeId)
        return core ? (obstacleOf(core, processes) ?? []) : `broker ${nodeNumber} was removed`
      })
      if (obstacles.includes(unchanged) && time.now() >= stopByMs)
        throw new Error(
          `the command succeeded, but ${stopWithinS} s later ${unchanged}; the command must restart the server that BROKER_NAME and BROKER_HOST name`,
        )
      return obstacles
    },
  })
}

async function runCommand(
  { time, signal, runOperatorCommand }: CommandContext,
  { server, command, timeoutS }: Restart,
  subject: string,
): Promise<void> {
  throwIfInterrupted(signal)
  const variables = {
    BROKER_NAME: server.displayName,
    BROKER_NUMBER: String(server.nodeNumber),
    BROKER_NODE_ID: server.nodeId,
    BROKER_HOST: server.host,
    BROKER_PORT: String(server.clientPort),
    BROKER_HOST_LABEL: server.hostLabel,
    BROKER_ZONE: server.rackLabel,
  }
  const ending = new AbortController()
  const end = (): void => ending.abort()
  signal.addEventListener('abort', end)
  time.sleep(1000 * timeoutS, ending.signal).then(end, end)
  const fault = await runOperatorCommand(command, variables, ending.signal).catch(
    (error: unknown) => `could not be run: ${messageOf(error)}`,
  )
  const isLate = ending.signal.aborted
  signal.removeEventListener('abort', end)
  end()
  throwIfInterrupted(signal)
  if (isLate)
    throw new EastGuardError(
      'TIMEOUT',
      `the command for ${subject} was ended after ${timeoutS} s`,
      {
        hint: 'it must return by itself, and cannot ask for input; --timeout allows more time',
      },
    )
  if (fault !== undefined) throw new Error(`the command for ${subject} ${fault}`)
}
