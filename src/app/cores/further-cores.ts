// Runs the further cores of a server, from the process of the first core.
//
// The cores that exist start together with the first core, because it may need their votes. New ones start
// once it is ready and the cluster can take them. A removed core stops alone. Any other end of a
// core, or a hang, is the end of the server.

import { resolve } from 'node:path'
import { messageOf } from '../../base/errors.ts'
import { systemClock } from '../../io/clock/system-clock.ts'
import { nodeStreams } from '../../io/tcp/node-streams.ts'
import { nodeDatagrams } from '../../io/udp/node-datagrams.ts'
import type { Log } from '../../ports/log.ts'
import type { CoreHost } from '../../server/types.ts'
import { EXIT_INTERNAL, EXIT_OK, EXIT_REMOVED, startFailure } from '../broker/exit-codes.ts'
import { logWriter } from '../broker/log.ts'
import { clusterSizeWarnings, coreConfig } from '../config/cores.ts'
import type { LoadedConfig } from '../config/load.ts'
import { portsOf, withPortKey } from '../config/ports.ts'
import { CoreProcess, HUNG } from './core-process.ts'
import { checkRoomForCores } from './disk-room.ts'
import { HANG_HINT } from './heartbeats.ts'
import { type ServerConfig, STOP_SIGNALS } from './messages.ts'
import { type NumberedAnswer, whileStarting } from './server-http.ts'

interface Options {
  readonly loaded: LoadedConfig
  readonly log: Log
  /** A core has received a signal, which stands for the whole server. */
  readonly onSignal: () => void
}

export class FurtherCores {
  /** Resolves with the exit code if a core fails before the server's shutdown begins. */
  readonly failed: Promise<number>
  private readonly options: Options
  private readonly running = new Map<number, CoreProcess>()
  private readonly watches: Promise<void>[] = []
  private readonly onLog: (lines: string) => void
  private host: CoreHost | undefined
  /** The cores that the server is still to start. */
  private awaited: number[]
  private isStopping = false
  private failure: number | undefined
  private onFailed = (_code: number): void => {}

  constructor(options: Options) {
    this.options = options
    this.onLog = logWriter(() => options.log)
    this.awaited = Array.from({ length: options.loaded.config.cores - 1 }, (_, i) => i + 1)
    this.failed = new Promise((resolve) => {
      this.onFailed = resolve
    })
  }

  /** Call it once the first core has its data directory and its cluster port. */
  async startStored(host: CoreHost): Promise<void> {
    this.host = host
    const joined = await Promise.all(host.stored.map((core) => host.dirs.hasJoined(core)))
    const children = host.stored.map((core) => this.start(core, host))
    // Otherwise the fastest core would give up on the shards of the others, and start without them.
    await Promise.all(children.flatMap((child, i) => (joined[i] && child?.opened) || []))
    for (const child of children) child?.send({ kind: 'proceed' })
  }

  /** Call it once the first core is ready. */
  async startNew(): Promise<void> {
    const { host, awaited } = this
    const { log, loaded } = this.options
    if (host === undefined) return
    // The cluster may have more servers than seeds.
    for (const warning of clusterSizeWarnings(loaded.config, host.countServers()))
      if (!loaded.warnings.includes(warning)) log.warn(warning)
    if (awaited.length === 0) return
    if (host.isRemoved()) {
      this.awaited = []
      return
    }
    const refusal =
      host.refusal() ?? (await checkRoomForCores(loaded.config).then(() => undefined, messageOf))
    if (refusal !== undefined) {
      this.awaited = []
      log.warn(`only ${1 + host.stored.length} of ${loaded.config.cores} cores run: ${refusal}`, {
        hint: 'restart the server afterwards; until then, each core that runs has only its share of the memory and the background rates',
      })
      return
    }
    // A core that has joined can leave only by a drain, so it must not join and then fail to listen.
    for (const core of awaited) {
      const config = coreConfig(loaded.config, core)
      await checkPortsAreFree(config, log).catch((error: Error) => {
        throw withPortKey(error, config, core)
      })
    }
    for (const core of awaited) {
      if (this.isStopping) return
      const { dataDir, walDir } = coreConfig(loaded.config, core)
      await host.dirs.add(core, { dataDir: resolve(dataDir), walDir: walDir && resolve(walDir) })
      this.start(core, host)?.send({ kind: 'proceed' })
    }
  }

  get(path: string): Promise<NumberedAnswer[]> {
    return Promise.all([
      ...Array.from(this.running, async ([core, child]) => ({ ...(await child.get(path)), core })),
      ...this.awaited.map(async (core) => ({ ...whileStarting(path), core })),
    ])
  }

  reload(loaded: ServerConfig | undefined): void {
    for (const child of this.running.values()) child.send({ kind: 'reload', loaded })
  }

  heartbeat(limitMs: number): void {
    for (const child of this.running.values()) child.send({ kind: 'heartbeat', limitMs })
  }

  stop(): void {
    this.isStopping = true
    for (const child of this.running.values()) child.stop()
  }

  kill(): void {
    this.isStopping = true
    for (const child of this.running.values()) child.kill()
  }

  /** Resolves when no further core runs, with the exit code of the first that has failed. */
  async ended(): Promise<number | undefined> {
    for (const watch of this.watches) await watch
    return this.failure
  }

  private start(core: number, host: CoreHost): CoreProcess | undefined {
    if (this.isStopping) return undefined
    const { loaded, onSignal } = this.options
    const isLogText = process.stderr.isTTY
    const start = { ...loaded, core, seed: host.seed, isLogText }
    const child = new CoreProcess(start, { onLog: this.onLog, onSignal })
    this.awaited = this.awaited.filter((each) => each !== core)
    this.running.set(core, child)
    this.watches.push(child.ended.then((end) => this.onEnded(core, end, host)))
    return child
  }

  private async onEnded(core: number, end: number | string, host: CoreHost): Promise<void> {
    const { log, onSignal } = this.options
    this.running.delete(core)
    // A signal ends a process that has not yet installed its handlers.
    if (end === EXIT_OK || STOP_SIGNALS.includes(end as NodeJS.Signals)) return onSignal()
    if (end !== EXIT_REMOVED) {
      if (end === HUNG)
        log.error(`core ${core + 1} hangs, so the server stops`, { hint: HANG_HINT })
      else if (this.failure === undefined && !(this.isStopping && end === 'SIGKILL'))
        log.error(`core ${core + 1} has failed, so the server stops`, { exit: end })
      return this.fail(typeof end === 'number' ? end : EXIT_INTERNAL)
    }
    // The first core may have closed the data directory. The core reports its removal again at its next start.
    if (this.isStopping) return
    try {
      log.info('a removed core has stopped', {
        removedCore: core + 1,
        directory: await host.dirs.remove(core),
        hint: host.isRemoved()
          ? 'the whole server is removed; keep it running until it exits'
          : 'the cluster no longer uses that directory; keep it if the core was removed while it was down. Lower cores, or the next start adds a new core',
      })
    } catch (error) {
      log.error(`the directory of the removed core ${core + 1} cannot be set aside`, { err: error })
      this.fail(startFailure(error).code)
    }
  }

  private fail(code: number): void {
    this.failure ??= code
    if (!this.isStopping) this.onFailed(code)
  }
}

/** Rejects as the core's own start would. */
async function checkPortsAreFree(config: LoadedConfig['config'], log: Log): Promise<void> {
  for (const { host, port } of portsOf(config)) {
    if (port <= 0) continue
    const listener = await nodeStreams.listen({ host, port }, (connection) => connection.destroy())
    await listener.close()
  }
  const datagrams = nodeDatagrams(systemClock({ keepAlive: false }), log)
  const socket = await datagrams.bind({ host: config.host, port: config.clusterPort }, () => {})
  await socket.close()
}
