// The configuration of the brokers of a test cluster.

import { existsSync, readFileSync } from 'node:fs'
import { EastGuardError } from '../../base/errors.ts'
import { TEST_CONFIG } from '../broker/embedded.ts'
import { type LoadedConfig, loadConfig } from '../config/load.ts'
import type { PortPool } from './port-pool.ts'

export type Config = Readonly<Record<string, unknown>>

const LISTENER_PORT = /^(?!advertise_).*_port$/
const MANAGED_KEYS = ['data_dir', 'join_seed_nodes', 'host']

/** Reads the files that `given` names, but neither eastguard.yaml nor the environment. */
export function loadTestConfig(given: Config): LoadedConfig {
  const readFile = (path: string): string | undefined =>
    Object.values(given).includes(path) && existsSync(path) ? readFileSync(path, 'utf8') : undefined
  return loadConfig({ given, readFile })
}

/** Adds the test defaults to the caller's keys and replaces each listener port of 0. */
export async function brokerConfig(
  name: string,
  custom: Config,
  pool: PortPool,
): Promise<{ readonly config: Config; readonly ports: Record<string, number> }> {
  const managed = MANAGED_KEYS.find((key) => custom[key] !== undefined)
  if (managed !== undefined) {
    throw new EastGuardError('INVALID_CONFIG', `startCluster sets ${managed} itself: leave it out`)
  }
  const config: Config = {
    ...TEST_CONFIG,
    display_name: name,
    host_label: name,
    client_port: 0,
    http_port: 0,
    ...Object.fromEntries(Object.entries(custom).filter(([, value]) => value !== undefined)),
  }
  const ports: Record<string, number> = {}
  for (const [key, value] of Object.entries(config)) {
    if (!LISTENER_PORT.test(key) || !/^\d+$/.test(String(value))) continue
    ports[key] = Number(value) === 0 ? await pool.take() : Number(value)
  }
  return { config: { ...config, ...ports }, ports }
}
