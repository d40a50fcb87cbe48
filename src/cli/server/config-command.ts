// `eastguard config`: shows and validates the effective configuration.

import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { authOptions } from '../../app/config/auth.ts'
import { coreConfigs } from '../../app/config/cores.ts'
import { checkExposure } from '../../app/config/exposure.ts'
import type { ListenerEntry } from '../../app/config/key.ts'
import {
  CONFIG_KEYS,
  type ConfigKey,
  type ConfigValue,
  camelKey,
  type IssuerEntry,
  keySpec,
} from '../../app/config/key.ts'
import { type ListenerConfig, listenersOf } from '../../app/config/listeners.ts'
import { describeSource, type LoadedConfig } from '../../app/config/load.ts'
import { objectStoreCa } from '../../app/config/object-storage.ts'
import { oidcOptions } from '../../app/config/oidc.ts'
import { shownPath } from '../../app/config/paths.ts'
import { portsOf } from '../../app/config/ports.ts'
import { configReference } from '../../app/config/reference.ts'
import { schemaDecoderOf } from '../../app/config/schema-registry.ts'
import { checkRoomAtStart } from '../../app/cores/disk-room.ts'
import { checkStoredCores } from '../../app/offline/stored-cores.ts'
import { formatAddress } from '../../base/address.ts'
import { messageOf } from '../../base/errors.ts'
import type { Json, Output } from '../output.ts'
import { withoutLogin } from '../url-login.ts'
import { addConfigFlags, configFromFlags } from './config-flags.ts'

type Env = Readonly<Record<string, string | undefined>>

export function addConfigCommands(program: Command, output: () => Output, env: Env): void {
  const command = program.command('config').description('show or validate the configuration')
  addConfigFlags(command.command('show'))
    .description('print every key, its value and where it comes from')
    .action(async (options: Readonly<Record<string, unknown>>) => {
      await show(output(), configFromFlags(options, env))
    })
  addConfigFlags(command.command('check'))
    .description('validate the configuration without starting a broker')
    .action(async (options: Readonly<Record<string, unknown>>) => {
      const out = output()
      const loaded = configFromFlags(options, env)
      const { config } = loaded
      // These throw where a start would.
      oidcOptions(config)
      checkExposure(config)
      objectStoreCa(config)
      schemaDecoderOf(config)
      await checkStoredCores(config)
      // Without the directory, this may not be the server's machine.
      const room = existsSync(config.dataDir) ? await checkRoomAtStart(loaded) : []
      const warnings = [
        ...loaded.warnings,
        ...room,
        ...walDirWarnings(config.walDir),
        ...passwordWarnings(config),
      ]
      if (out.json) await out.document({ valid: true, warnings: [...warnings] })
      else {
        for (const warning of warnings) await out.line(`warning: ${warning}`)
        await out.line('the configuration is valid')
      }
    })
  command
    .command('reference')
    .description('print docs/reference/config.md')
    .action(async () => output().write(configReference()))
}

// These are only warnings, because the check may run on another machine than the broker.

function passwordWarnings(config: LoadedConfig['config']): string[] {
  try {
    authOptions(config)
    return []
  } catch (error) {
    return [`${messageOf(error)}: the broker will not start`]
  }
}

function walDirWarnings(walDir: string): string[] {
  if (walDir === '' || existsSync(walDir)) return []
  return [
    `wal_dir ${walDir} does not exist: the broker will not start until it is mounted or created`,
  ]
}

async function show(out: Output, loaded: LoadedConfig): Promise<void> {
  const values = loaded.config as unknown as Readonly<Record<string, ConfigValue>>
  if (out.json) {
    const keys: Record<string, Json> = {}
    for (const key of CONFIG_KEYS) {
      const { kind, where } = loaded.sources[key]
      keys[key] = { value: maskedValue(key, values[camelKey(key)]) as Json, source: kind, where }
    }
    await out.document(keys)
    return
  }
  await out.table(
    ['key', 'value', 'source'],
    CONFIG_KEYS.map((key) => [
      key,
      showValue(maskedValue(key, values[camelKey(key)])),
      describeSource(loaded.sources[key]),
    ]),
  )
  const listeners = listenersOf(loaded.config)
  if (listeners.length > 0) {
    await out.line('')
    const head = ['listener', 'protocol', 'address', 'advertised', 'login', 'tls']
    await out.table(head, listeners.map(listenerRow))
  }
  if (loaded.config.cores > 1) {
    await out.line('')
    await out.table(['core', 'name', 'data_dir', 'ports'], coreConfigs(loaded.config).map(coreRow))
  }
  for (const warning of loaded.warnings) out.note(`warning: ${warning}`)
}

/** Masks secrets, because this output gets pasted into tickets. */
function maskedValue(key: ConfigKey, value: ConfigValue | undefined): ConfigValue | undefined {
  if (keySpec(key).mayHoldLogin && typeof value === 'string') return withoutLogin(value)
  if (keySpec(key).secret === true && value !== '') return '********'
  if (key === 'listeners' && Array.isArray(value)) return value.map(maskedListener)
  if (key === 'oidc_issuers' && Array.isArray(value)) return value.map(maskedIssuer)
  return typeof value === 'string' ? shownPath(key, value) : value
}

function maskedListener(entry: ListenerEntry): ListenerEntry {
  const { tls_key_file: path } = entry
  return path === undefined ? entry : { ...entry, tls_key_file: shownPath('tls_key_file', path) }
}

function maskedIssuer(entry: IssuerEntry): IssuerEntry {
  const { token_file: path } = entry
  return path === undefined ? entry : { ...entry, token_file: shownPath('token_file', path) }
}

function showValue(value: ConfigValue | undefined): string {
  if (value === undefined) return ''
  if (typeof value !== 'object') return String(value)
  return value.map((item) => (typeof item === 'string' ? item : item.name)).join(',')
}

function coreRow(config: LoadedConfig['config'], core: number): string[] {
  const ports = portsOf(config).flatMap(({ port }) => (port < 0 ? [] : port))
  return [String(core + 1), config.displayName, config.dataDir, ports.join(',')]
}

function listenerRow(listener: ListenerConfig): string[] {
  const { name, protocol, port, advertiseHost, advertisePort, login, tls } = listener
  const clients = `; client certificates ${tls?.requireClientCertificate ? 'required' : 'accepted'} from ${tls?.ca}`
  return [
    name,
    protocol,
    formatAddress(listener),
    formatAddress({ host: advertiseHost, port: advertisePort || port }),
    login?.join(',') ?? 'as auth says',
    tls === undefined ? 'off' : tls.cert + (tls.ca === undefined ? '' : clients),
  ]
}
