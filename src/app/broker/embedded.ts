// An embedded broker for tests. It runs in the caller's process and logs only errors.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { invalidArgument, optionalObject } from '../../client/validation/arguments.ts'
import { unknownName } from '../../client/validation/names.ts'
import { pinoLog } from '../../io/log/pino-log.ts'
import { streamWriter } from '../../io/log/stream-writer.ts'
import { loadConfig } from '../config/load.ts'
import { BrokerTime } from '../test-time/broker-time.ts'
import { movedTime } from '../test-time/moved-time.ts'
import { packageVersion } from '../version.ts'
import { startLocalServer } from './start.ts'
import type { TestBroker, TestBrokerOptions } from './types.ts'

/** Small files and a short drain timeout, so that test brokers start and stop quickly. */
export const TEST_CONFIG: Readonly<Record<string, unknown>> = {
  host: '127.0.0.1',
  display_name: 'test',
  wal_file_bytes: '4MiB',
  reserve_bytes: '1MiB',
  drain_timeout_ms: 1000,
  metadata_shards: 8,
  cluster_port: 0,
  data_port: 0,
}

/** In the data directory, so that the next `startBroker` on it goes on from the moved time. */
const SHIFT_FILE = 'test-time-shift'
const DELIVERY_TIMEOUT_MS = 60_000

/**
 * Starts a broker on 127.0.0.1. `stop()` (or `await using`) stops it and removes its temporary
 * directory. Rejects with a start-up error such as INVALID_CONFIG or DATA_DIR_IN_USE, or with a
 * plain Error if a port is in use.
 */
export async function startBroker(brokerOptions?: TestBrokerOptions): Promise<TestBroker> {
  const options = checkBrokerOptions(brokerOptions)
  const temporary = options.dataDir === undefined
  const dataDir = options.dataDir ?? (await mkdtemp(join(tmpdir(), 'eastguard-')))
  const removeData = async (): Promise<void> => {
    if (temporary) await rm(dataDir, { recursive: true, force: true })
  }
  try {
    const given = {
      ...TEST_CONFIG,
      ...(options.kafka === true && { kafka_port: 0 }),
      ...options.config,
      data_dir: dataDir,
      client_port: options.port ?? 0,
      http_port: options.httpPort ?? 0,
    }
    const { config, clusterKeys } = loadConfig({ given })
    const shiftFile = join(config.dataDir, SHIFT_FILE)
    const initialMs = existsSync(shiftFile) ? Number(readFileSync(shiftFile, 'utf8')) : 0
    const brokerTime = new BrokerTime(initialMs)
    const server = await startLocalServer({
      config,
      clusterKeys,
      version: packageVersion(),
      log: pinoLog({ level: 'error', text: true, write: streamWriter(process.stderr) }),
      processMetrics: false,
      hooks: {
        onFatal: (error) => options.onFatal?.(error),
        onBroker: (broker) => brokerTime.attach(broker),
      },
    })
    const time = movedTime(server.clusterId, initialMs, (shiftMs) => {
      writeFileSync(shiftFile, String(shiftMs))
      return brokerTime.shiftTo(shiftMs, DELIVERY_TIMEOUT_MS)
    })
    const stop = async (): Promise<void> => {
      time.stop()
      brokerTime.detach()
      await server.stop()
      await removeData()
    }
    return {
      address: `${server.client.host}:${server.client.port}`,
      host: server.client.host,
      port: server.client.port,
      httpPort: server.http?.port ?? 0,
      kafkaBrokers: server.kafka === undefined ? [] : [`${server.kafka.host}:${server.kafka.port}`],
      dataDir,
      advanceTime: time.advanceTime,
      now: time.now,
      stop,
      [Symbol.asyncDispose]: stop,
    }
  } catch (error) {
    await removeData()
    throw error
  }
}

const OPTION_NAMES: readonly string[] = [
  'dataDir',
  'port',
  'httpPort',
  'kafka',
  'config',
  'onFatal',
]
const warnedNames = new Set<string>()

/** The directory and the ports are checked with the rest of the configuration. */
function checkBrokerOptions(input: unknown): TestBrokerOptions {
  const options = optionalObject('the options argument of startBroker', input)
  for (const name of Object.keys(options)) {
    if (OPTION_NAMES.includes(name) || warnedNames.has(name)) continue
    warnedNames.add(name)
    process.emitWarning(
      `ignoring an unknown option: ${unknownName('startBroker', name, OPTION_NAMES).message}`,
    )
  }
  const { onFatal = null, config, kafka = false } = options
  if (typeof kafka !== 'boolean') throw invalidArgument('kafka', kafka, 'true or false is needed')
  if (onFatal !== null && typeof onFatal !== 'function')
    throw invalidArgument('onFatal', onFatal, 'a function is needed')
  return { ...options, config: optionalObject('config', config) }
}
