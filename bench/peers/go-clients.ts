// Runs small clients with franz-go, in a process that runs go/main.go. A JVM with eighty clients
// would need more CPU than the brokers.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { processorUse } from '../process.ts'
import {
  type ClientLoad,
  type ClientPlan,
  KEYS,
  type Records,
  type RunningClients,
  type RunningWriters,
  type WriterLoad,
} from './types.ts'

const SOURCE = fileURLToPath(new URL('../../../bench/peers/go/', import.meta.url))

export function goWriters(
  dir: string,
  brokers: readonly string[],
  { topics, valueBytes, keyed }: Records,
  perSecond: number,
  login: ClientPlan['login'],
): RunningWriters {
  const plan = { name: 'writer', writes: topics, reads: [], callers: 0, lz4: false, replays: 0 }
  const clients = goClients(dir, brokers, [
    {
      ...plan,
      perSecond,
      valueBytes,
      keys: keyed ? KEYS : 0,
      retriesAtOnce: true,
      ...(login && { login }),
    },
  ])
  return { take: () => clients.sample(0), stop: () => clients.stop().then(() => ({})) }
}

interface GoClients extends RunningClients {
  /** For 0 seconds, what they did since the last sample. */
  sample(seconds: number): Promise<ClientLoad & WriterLoad>
}

/** Builds the program in `dir`, unless it is there. */
export function goClients(
  dir: string,
  brokers: readonly string[],
  plans: readonly ClientPlan[],
): GoClients {
  const program = join(dir, 'clients')
  if (!existsSync(program))
    execFileSync('go', ['build', '-buildvcs=false', '-o', program], { cwd: SOURCE })
  const child = spawn(program, [brokers.join(), JSON.stringify(plans)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const kill = (): boolean => child.kill('SIGKILL')
  process.on('exit', kill)
  child.on('exit', () => process.off('exit', kill))
  const replies = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    async sample(seconds) {
      child.stdin.write(`${seconds}\n`)
      const reply = await replies.next()
      if (reply.done === true) throw new Error('the franz-go clients exited')
      return JSON.parse(reply.value) as ClientLoad & WriterLoad
    },
    async stop() {
      child.stdin.end()
      await once(child, 'close')
    },
    get cpuSeconds() {
      return processorUse(child.pid).seconds
    },
  }
}
