// Control traffic per broker, counted in the simulator. See docs/internals/scale.md.

import Table from 'cli-table3'
import { Command } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { measureTraffic, type Traffic } from '../../test/sim/traffic/measure.ts'

interface Options {
  readonly brokers: readonly string[]
  readonly topicsPerBroker: number
  readonly seconds: number
  readonly json?: true
}

export async function control(args: readonly string[]): Promise<void> {
  const command = new Command('bench control')
    .option('--brokers <n...>', 'cluster sizes', ['10', '50'])
    .option('--topics-per-broker <n>', 'topics of one range each', wholeNumber(1), 20)
    .option('--seconds <n>', 'virtual seconds per measurement', wholeNumber(1), 8)
    .option('--json', 'one JSON object per row')
  const options = command.parse(args, { from: 'user' }).opts<Options>()
  const sizes = options.brokers.map(Number)
  if (!sizes.every((size) => Number.isInteger(size) && size >= 3)) {
    command.error('--brokers takes whole numbers of at least 3')
  }
  const head = ['brokers', 'state', 'kind', 'messages/s per broker', 'bytes/s per broker']
  const style = { head: [], border: [], compact: true }
  const table = new Table({ head, style })
  const shares = new Table({
    head: ['brokers', 'topics', 'commands applied per broker', 'metadata bytes per broker'],
    style,
  })
  for (const brokers of sizes) {
    process.stderr.write(`simulating ${brokers} brokers\n`)
    const topics = brokers * options.topicsPerBroker
    const traffic = await measureTraffic({ brokers, topics, seconds: options.seconds })
    const share = {
      brokers,
      topics,
      commands: Math.round(traffic.commands),
      metadataBytes: Math.round(traffic.metadataBytes),
    }
    if (options.json) process.stdout.write(`${JSON.stringify(share)}\n`)
    else shares.push(Object.values(share))
    for (const row of rowsOf(brokers, traffic)) {
      if (options.json) process.stdout.write(`${JSON.stringify(row)}\n`)
      else table.push(Object.values(row))
    }
  }
  if (!options.json) process.stdout.write(`${shares.toString()}\n${table.toString()}\n`)
}

function rowsOf(brokers: number, traffic: Traffic): Record<string, string | number>[] {
  return (['idle', 'active'] as const).flatMap((state) => {
    const kinds = [...traffic[state]].sort(([a], [b]) => a.localeCompare(b))
    const total = { messages: 0, bytes: 0 }
    for (const [, { messages, bytes }] of kinds) {
      total.messages += messages
      total.bytes += bytes
    }
    return [...kinds, ['total', total] as const].map(([kind, { messages, bytes }]) => ({
      brokers,
      state,
      kind,
      messages: Math.round(messages),
      bytes: Math.round(bytes),
    }))
  })
}
