// Runs commands against the fake client and captures their output.

import assert from 'node:assert/strict'
import { Readable, Writable } from 'node:stream'
import { type CommandContext } from '../../../src/cli/context.ts'
import { sleepUnlessInterrupted } from '../../../src/cli/failure.ts'
import { Output } from '../../../src/cli/output.ts'
import { Clients, runCommand, type Shell } from '../../../src/cli/shell/run.ts'
import { runScript } from '../../../src/cli/shell/script.ts'
import { splitPromptWords } from '../../../src/cli/shell/words.ts'
import { FakeClient } from './fake-client.ts'

interface Ran {
  readonly code: number
  readonly out: string
  readonly err: string
}

export class Rig {
  readonly client: FakeClient = new FakeClient()
  readonly seeds: (readonly string[])[] = []
  signal: AbortSignal = new AbortController().signal
  terminal = false
  /** Set it to use a real cluster. */
  connect: Shell['connect'] = () => this.client

  /** A rig whose client has the topic `t`. */
  static async withTopic(): Promise<Rig> {
    const rig = new Rig()
    await rig.run(['create-topic', 't'])
    return rig
  }

  async run(words: readonly string[], stdin?: Readable): Promise<Ran> {
    return this.with(false, (session, clients) =>
      runCommand(session, clients, words, { signal: this.signal, stdin }),
    )
  }

  async prompt(line: string): Promise<Ran> {
    const options = { signal: new AbortController().signal, stdin: undefined, atPrompt: true }
    return this.with(false, (session, clients) =>
      runCommand(session, clients, splitPromptWords(line), options),
    )
  }

  async script(text: string | Iterable<Uint8Array>): Promise<Ran> {
    return this.with(false, (session, clients) =>
      runScript(session, clients, Readable.from(text), new AbortController().signal),
    )
  }

  private async with(
    json: boolean,
    body: (session: Shell, clients: Clients) => Promise<number>,
  ): Promise<Ran> {
    const stdout = new Sink()
    const stderr = new Sink()
    const session: Shell = {
      version: '1.2.3',
      out: new Output({
        stdout,
        stderr,
        stdoutIsTerminal: this.terminal,
        stderrIsTerminal: false,
        json,
      }),
      env: {},
      seeds: undefined,
      connect: (list, log) => {
        this.seeds.push(list)
        this.client.log = log
        return this.connect(list, log)
      },
      confirm: undefined,
    }
    const clients = new Clients(session.connect)
    const code = await body(session, clients)
    await clients.close()
    return { code, out: stdout.text, err: stderr.text }
  }
}

/** As a pipe does, it takes a copy before it says that bytes were written. */
class Sink extends Writable {
  text = ''

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString('latin1')
    done()
  }
}

/** Output to streams that are not terminals. */
export function outputTo(stdout: Writable, stderr: Writable, json: boolean = false): Output {
  return new Output({ stdout, stderr, stdoutIsTerminal: false, stderrIsTerminal: false, json })
}

/** The context of a command that has no input and cannot ask for confirmation. */
export function contextOf(
  parts: Pick<CommandContext, 'out' | 'client'> & Partial<CommandContext>,
): CommandContext {
  const { signal } = new AbortController()
  const clientAt = () => assert.fail('the command needs no other client')
  return {
    clientAt,
    newClient: clientAt,
    call: {},
    time: { now: () => performance.now(), sleep: sleepUnlessInterrupted },
    runOperatorCommand: () => assert.fail('the command runs no other'),
    newRestartClaim: () => ({ token: crypto.randomUUID(), origin: 'process 7 on ops-1' }),
    signal,
    env: {},
    stdin: undefined,
    confirm: undefined,
    atPrompt: false,
    ...parts,
  }
}
