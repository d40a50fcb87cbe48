// Translates the flags and variables of `walrus-node` into a broker configuration.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import type { Environment } from '../../app/config/environment.ts'
import { type LoadedConfig, loadConfig } from '../../app/config/load.ts'
import { readTextFile } from '../../app/config/text-file.ts'
import { EastGuardError } from '../../base/errors.ts'

export interface WalrusFlags {
  readonly nodeId: number
  readonly dataDir: string
  readonly raftPort: number
  readonly raftHost: string
  readonly raftAdvertiseHost?: string
  readonly clientPort: number
  readonly clientHost: string
  readonly join?: string
}

const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'off']

export function addWalrusFlags(program: Command): Command {
  const port = wholeNumber(0, 65_535)
  return program
    .requiredOption('--node-id <id>', 'unique node number', wholeNumber(1, 1_000_000_000))
    .option('--data-dir <path>', 'the node stores its data in node_<id> below it', './data')
    .option('--raft-port <port>', 'port for other nodes, TCP and UDP', port, 6000)
    .option('--raft-host <host>', 'bind address of all ports but the client port', '127.0.0.1')
    .option('--raft-advertise-host <host>', 'host that other nodes use (default: --raft-host)')
    .option('--client-port <port>', 'port of the Walrus protocol', port, 8080)
    .option('--client-host <host>', 'bind address of the client port', '127.0.0.1')
    .option('--join <host:port>', 'Raft address of an existing node')
}

function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`A whole number from ${min} to ${max} is needed.`)
  }
}

/** Throws INVALID_CONFIG. */
export function walrusConfig(flags: WalrusFlags, env: Environment): LoadedConfig {
  const { RUST_LOG: filter, WALRUS_MONITOR_CHECK_MS: checkMs } = env
  const notices: string[] = []
  const level = logLevelOf(filter ?? '')
  if (filter && level === undefined) notices.push('ignoring RUST_LOG, which names no log level')
  if (env['WALRUS_DISABLE_IO_URING'] !== undefined) {
    notices.push('WALRUS_DISABLE_IO_URING has no effect: there is only one storage backend')
  }
  // The interval bounds how late a full segment rolls. Checking at every write meets any bound.
  if (checkMs && !/^\d+$/.test(checkMs.trim())) {
    throw new EastGuardError(
      'INVALID_CONFIG',
      'WALRUS_MONITOR_CHECK_MS must be a whole number of milliseconds',
    )
  }
  const loaded = loadConfig({
    readFile: readTextFile,
    exists: existsSync,
    // The Walrus protocol has no login.
    fallbacks: { auth: 'off' },
    env: {
      // Free ports let several nodes run on one machine.
      EASTGUARD_CLIENT_PORT: '0',
      EASTGUARD_DATA_PORT: '0',
      EASTGUARD_HTTP_PORT: '0',
      EASTGUARD_DISPLAY_NAME: `node-${flags.nodeId}`,
      EASTGUARD_LOG_LEVEL: level,
      WALRUS_INITIAL_TOPIC: flags.nodeId === 1 ? 'logs' : undefined,
      ...env,
    },
    given: {
      node_number: flags.nodeId,
      data_dir: join(flags.dataDir, `node_${flags.nodeId}`),
      host: flags.raftHost,
      advertise_host: flags.raftAdvertiseHost,
      cluster_port: flags.raftPort,
      walrus_host: flags.clientHost,
      walrus_port: flags.clientPort,
      join_seed_nodes: flags.join,
    },
  })
  return { ...loaded, warnings: [...notices, ...loaded.warnings] }
}

/** The most verbose level in a filter such as `warn,walrus=debug`. */
function logLevelOf(filter: string): string | undefined {
  const named = filter
    .toLowerCase()
    .split(',')
    .map((directive) => directive.split('=').at(-1)?.trim())
  const level = LOG_LEVELS.find((each) => named.includes(each))
  return level === 'off' ? 'error' : level
}
