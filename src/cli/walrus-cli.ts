#!/usr/bin/env node
// Entry point of `walrus-cli`. Responses go to standard output, and errors to standard error.

import { createInterface } from 'node:readline'
import { Command, InvalidArgumentError } from 'commander'
import { clientStreams } from '../app/client-tls.ts'
import { packageVersion } from '../app/version.ts'
import { WalrusClient } from '../app/walrus-client.ts'
import { ADDRESS_FORM, parseAddress } from '../base/address.ts'
import { messageOf } from '../base/errors.ts'
import { printable } from '../base/printable.ts'
import { EXIT_PIPE_CLOSED, EXIT_USAGE } from './failure.ts'
import { WALRUS_RESPONSE_TIMEOUT_MS } from './timings.ts'
import { addTlsFlags, takeTlsFlags, tlsFromFlags } from './tls-flags.ts'

const DEFAULT_PORT = 9091
const HELP = 'REGISTER topic | PUT topic data | GET topic | STATE topic | METRICS | exit'

class Terminal {
  private readonly connect: () => Promise<WalrusClient>
  private client: WalrusClient | undefined

  constructor(connect: () => Promise<WalrusClient>) {
    this.connect = connect
  }

  async send(command: string): Promise<void> {
    const timer = setTimeout(
      () => this.client?.close('no response; is this a Walrus port?'),
      WALRUS_RESPONSE_TIMEOUT_MS,
    )
    try {
      if (this.client?.isClosed !== false) this.client = await this.connect()
      print(await this.client.request(command))
    } catch (error) {
      print(`ERR ${messageOf(error)}`)
    } finally {
      clearTimeout(timer)
    }
  }

  async repl(): Promise<void> {
    const { isTTY } = process.stdin
    const lines = createInterface({
      input: process.stdin,
      ...(isTTY && { output: process.stderr }),
    })
    if (isTTY) console.error(HELP)
    lines.prompt()
    for await (const line of lines) {
      const command = line.trimStart().replace(/^\w+/, (word) => word.toUpperCase())
      if (/^(EXIT|QUIT|Q)\s*$/.test(command)) break
      if (command.trimEnd() === 'HELP') console.error(HELP)
      else if (command !== '') await this.send(command)
      if (isTTY) lines.prompt()
    }
    lines.close()
    if (isTTY) process.exitCode = 0
  }

  close(): void {
    this.client?.close()
  }
}

function print(response: string): void {
  const failed = response.startsWith('ERR ')
  if (failed) process.exitCode = 1
  const stream = failed ? process.stderr : process.stdout
  stream.write(`${stream.isTTY ? response.split('\n').map(printable).join('\n') : response}\n`)
}

/** A space would move the rest of the name into the payload. */
function topicName(text: string): string {
  if (/\s/.test(text)) throw new InvalidArgumentError('A topic name has no spaces.')
  return text
}

async function main(args: readonly string[]): Promise<void> {
  const { flags, rest } = takeTlsFlags(args)
  const program = new Command('walrus-cli')
    .description('a client of the Walrus protocol')
    .version(packageVersion())
    .option('--addr <host:port>', 'any node', `127.0.0.1:${DEFAULT_PORT}`)
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : EXIT_USAGE))
  addTlsFlags(program)
  const terminal = new Terminal(() => {
    const address = parseAddress(program.opts<{ addr: string }>().addr, DEFAULT_PORT)
    if (address === undefined) return program.error(`error: --addr needs ${ADDRESS_FORM}`)
    return WalrusClient.connect(clientStreams(tlsFromFlags(flags, process.env)), address)
  })
  const add = (name: string, description: string): Command => {
    const command = program.command(name).description(description)
    return command.action(() => terminal.send([name.toUpperCase(), ...command.args].join(' ')))
  }
  const topic = ['<topic>', 'the topic name', topicName] as const
  add('register', 'create a topic if it is missing').argument(...topic)
  add('put', 'append an entry')
    .argument(...topic)
    .argument('<data...>')
  add('get', 'consume the next entry').argument(...topic)
  add('state', "print a topic's segments").argument(...topic)
  add('metrics', "print the node's Raft state")
  program
    .command('repl', { isDefault: true })
    .description('read commands from standard input (the default)')
    .allowExcessArguments()
    .action((_options: unknown, { args: [unknown] }: Command) =>
      unknown === undefined
        ? terminal.repl()
        : program.error(`error: unknown command '${unknown}'; see --help`),
    )
  await program.parseAsync(rest, { from: 'user' })
  terminal.close()
}

process.stdout.on('error', () => process.exit(EXIT_PIPE_CLOSED))
await main(process.argv.slice(2)).catch((error: unknown) => print(`ERR ${messageOf(error)}`))
