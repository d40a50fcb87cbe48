// The describe-config and alter-config commands.

import type { Command } from 'commander'
import {
  type ClusterConfig,
  type ConfigChange,
  type ConfigEntry,
  checkConfigChanges,
} from '../../model/cluster/config.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Output, showBytesCount, showDuration } from '../output.ts'
import { collect } from './arguments.ts'

export function addConfigCommands(program: Command, context: () => CommandContext): void {
  program
    .command('describe-config')
    .description('show the settings that can change while brokers run, and their sources')
    .action(async () => {
      const { client, call, out } = context()
      await show(out, await client.admin().describeConfig(call))
    })
  program
    .command('alter-config')
    .description('change settings on all brokers, without a restart')
    .argument('[key=value...]', 'such as log_level=debug; describe-config lists the keys')
    .option('--reset <key>', "return to each broker's own value; may be repeated", collect)
    .action((settings: readonly string[], { reset = [] }: { readonly reset?: readonly string[] }) =>
      alter(context(), [
        ...settings.map(changeOf),
        ...reset.map((key) => ({ key, value: undefined })),
      ]),
    )
}

function changeOf(setting: string): ConfigChange {
  const at = setting.indexOf('=')
  if (at <= 0) throw new UsageError('give each setting as key=value, without spaces around the =')
  return { key: setting.slice(0, at), value: setting.slice(at + 1) }
}

async function alter(context: CommandContext, given: readonly ConfigChange[]): Promise<void> {
  const { client, call, out } = context
  if (given.length === 0) throw new UsageError('give key=value, or --reset and a key')
  const changes = given.map(({ key, value }) => ({
    key: key.trim().toLowerCase().replace(/[-.]/g, '_'),
    value,
  }))
  checkConfigChanges(changes)
  const values = Object.fromEntries(changes.map(({ key, value }) => [key, value ?? null]))
  await client.admin().alterConfig(values, call)
  const { entries, unknownBrokers } = await client.admin().describeConfig(call)
  await show(out, { entries: entries.filter(({ key }) => key in values), unknownBrokers })
}

async function show(out: Output, { entries, unknownBrokers }: ClusterConfig): Promise<void> {
  if (out.json) {
    return await out.document({
      entries: entries.map(({ key, value, source, brokers, changed }) => ({
        key,
        value,
        source,
        brokers,
        changed_by: changed?.user || null,
        changed_at_ms: changed?.atMs ?? null,
      })),
      unknown_brokers: unknownBrokers,
    })
  }
  const count = new Set([...entries.flatMap(({ brokers }) => brokers), ...unknownBrokers]).size
  await out.table(
    ['key', 'value', 'source', 'brokers'],
    entries.map((entry) => [
      entry.key,
      showValue(entry),
      showSource(entry),
      entry.brokers.length === count ? 'all' : entry.brokers.join(', '),
    ]),
  )
  if (unknownBrokers.length > 0)
    out.warn(`these brokers are down or did not report: ${unknownBrokers.join(', ')}`)
}

function showValue({ key, value }: ConfigEntry): string {
  if (value === 0) return key.startsWith('default_quota_') ? 'no limit' : 'off'
  if (key.endsWith('_ms')) return showDuration(Number(value))
  return key.endsWith('_bytes_per_second') ? `${showBytesCount(Number(value))}/s` : String(value)
}

function showSource({ source, changed }: ConfigEntry): string {
  if (changed === undefined) return source
  const time = `${new Date(changed.atMs).toISOString().slice(0, 19)}Z`
  return `${source}, set ${changed.user === '' ? '' : `by ${changed.user} `}at ${time}`
}
