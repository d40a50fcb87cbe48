// `eastguard server`: runs a broker until it receives a signal. Logs to standard error, as text on
// a terminal and JSON lines otherwise. Exit codes are in app/broker/exit-codes.ts.

import type { Command } from 'commander'
import {
  EXIT_INTERNAL,
  EXIT_OK,
  EXIT_REMOVED,
  failureCode,
  fatalCode,
  startFailure,
} from '../../app/broker/exit-codes.ts'
import { startLog } from '../../app/broker/log.ts'
import { reloadOnHangUp } from '../../app/broker/reload.ts'
import { type LocalServerOptions, startLocalServer } from '../../app/broker/start.ts'
import type { LoadedConfig } from '../../app/config/load.ts'
import { packageVersion } from '../../app/version.ts'
import { hasCode } from '../../base/has-code.ts'
import { compilerTuner } from './compiler.ts'
import { addConfigFlags, configFromFlags } from './config-flags.ts'
import { tuneHeap } from './heap.ts'

type Env = Readonly<Record<string, string | undefined>>
/** Test-only options that have no flag. */
type TestOverrides = Pick<LocalServerOptions, 'wrapDisk'>

export function addServerCommand(program: Command, env: Env, overrides: TestOverrides = {}): void {
  addConfigFlags(program.command('server'))
    .description(
      'run a broker; SIGTERM or SIGINT shuts it down gracefully, and SIGHUP reloads its configuration',
    )
    .action(async (options: Readonly<Record<string, unknown>>) => {
      process.exit(await serve(() => configFromFlags(options, env), overrides))
    })
}

/** Resolves with the exit code. `load` reads the configuration, again at each SIGHUP. */
export async function serve(
  load: () => LoadedConfig,
  overrides: TestOverrides = {},
): Promise<number> {
  const started = load()
  const { config, sources, clusterKeys, warnings } = started
  tuneHeap(process.execArgv, config.memoryBytes)
  const onTopicCount = compilerTuner(process.execArgv, process.versions.node)
  const log = startLog(config.logLevel)
  for (const warning of warnings) log.warn(warning)
  let failed = (_error: Error): void => {}
  let removed = (): void => {}
  let onTerminalClosed = (): void => {}
  const ended = new Promise<number>((resolve) => {
    process.once('SIGTERM', () => resolve(EXIT_OK))
    process.once('SIGINT', () => resolve(EXIT_OK))
    onTerminalClosed = () => resolve(EXIT_OK)
    failed = (error) => resolve(fatalCode(error))
    removed = () => resolve(EXIT_REMOVED)
  })
  const onStarted = reloadOnHangUp({ log, started, load, onTerminalClosed })
  try {
    const broker = await startLocalServer({
      config,
      sources,
      clusterKeys,
      version: packageVersion(),
      log,
      // Audit records are written at every log_level.
      auditLog: startLog('info'),
      processMetrics: true,
      hooks: { onFatal: failed, onRemoved: removed, onTopicCount },
      stopping: ended,
      ...overrides,
    })
    const { client, http, named = [] } = broker
    log.info('the broker is ready', {
      version: packageVersion(),
      native: `${client.host}:${client.port}`,
      ...(broker.kafka && { kafka: `${broker.kafka.host}:${broker.kafka.port}` }),
      ...(named.length > 0 && {
        listeners: named.map(
          ({ name, protocol, host, port }) => `${name} (${protocol}) ${host}:${port}`,
        ),
      }),
      ...(broker.walrus && { walrus: `${broker.walrus.host}:${broker.walrus.port}` }),
      http: http === undefined ? 'off' : `${http.host}:${http.port}`,
      dataDir: config.dataDir,
      ...(config.walDir !== '' && { walDir: config.walDir }),
      nodeId: broker.nodeId,
      clusterId: broker.clusterId,
    })
    onStarted(broker)
    const code = await ended
    if (code !== EXIT_OK && code !== EXIT_REMOVED) return code
    if (code === EXIT_REMOVED) {
      log.warn('the broker was removed from its cluster permanently and has no replicas left', {
        hint: 'empty the data directory to join as a new broker',
      })
    }
    log.info('the broker is stopping')
    await broker.stop()
    log.info('the broker has stopped')
    return code
  } catch (error) {
    if (hasCode(error, 'BROKER_STOPPED')) {
      log.info(error.message)
      return ended
    }
    const { code, hint } = startFailure(error)
    const what = failureCode(error)
    log.error(`the broker cannot run: ${(error as Error).message}`, {
      ...(what === undefined ? {} : { code: what }),
      ...(hint === '' ? {} : { hint }),
      dataDir: config.dataDir,
    })
    if (code === EXIT_INTERNAL) log.error('this is a bug', { err: error })
    return code
  }
}
