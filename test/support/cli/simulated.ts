// Runs eg-cli commands against a simulated cluster, in its virtual time.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { sleep } from '../../../src/base/timing.ts'
import type { CommandContext } from '../../../src/cli/context.ts'
import { exitCodeOf, printFailure } from '../../../src/cli/failure.ts'
import { buildProgram } from '../../../src/cli/shell/program.ts'
import { Clients } from '../../../src/cli/shell/run.ts'
import type { ClientOptions } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { contextOf, outputTo } from './rig.ts'

interface Options
  extends Partial<
    Pick<CommandContext, 'runOperatorCommand' | 'signal' | 'confirm' | 'stdin' | 'env'>
  > {
  /** The only seed. Default: the first broker. */
  readonly seed?: number
  /** How many times faster than the cluster's the command's clock runs. */
  readonly clockRate?: number
  readonly client?: ClientOptions
  /** Receives each line of standard error. */
  readonly onNote?: (line: string) => void
}

export interface Ran {
  code: number
  out: string
  err: string
}

export async function runCli(
  cluster: Cluster,
  line: string | readonly string[],
  options: Options = {},
): Promise<Ran> {
  const {
    seed = 0,
    clockRate = 1,
    client,
    onNote,
    signal = new AbortController().signal,
    ...rest
  } = options
  const ran = { code: 0, out: '', err: '' }
  const stream = (name: 'out' | 'err'): PassThrough =>
    Object.assign(new PassThrough(), {
      write(text: string, done?: () => void) {
        ran[name] += text
        if (name === 'err') onNote?.(text)
        done?.()
        return true
      },
    })
  const out = outputTo(stream('out'), stream('err'), line.includes('--json'))
  const clients = new Clients((seeds) => cluster.connect({ ...client, seeds }))
  const context = contextOf({
    ...rest,
    out,
    signal,
    client: clients.get(brokerHost(seed)),
    clientAt: (address) => clients.get(address),
    call: { signal, timeoutMs: 5000 },
    time: {
      now: () => clockRate * cluster.now,
      sleep: (ms, by) => sleep(cluster.world.clock, ms, by),
    },
  })
  try {
    const program = buildProgram('0', () => context, assert.fail)
    await program.parseAsync(typeof line === 'string' ? line.split(' ') : line, { from: 'user' })
  } catch (error) {
    printFailure(out, error)
    ran.code = exitCodeOf(error)
  }
  await clients.close()
  return ran
}

export function assertEnded({ code, out, err }: Ran, expected: number, output: RegExp): void {
  assert.equal(code, expected, out + err)
  assert.match(out + err, output)
}

/** Writes to a new topic until the result is called, which checks that it has exactly those records. */
export async function keepWriting(
  cluster: Cluster,
  replicationFactor: number = 3,
): Promise<() => Promise<void>> {
  const topic = `copies-${replicationFactor}`
  await cluster.admin.createTopic(topic, { policy: { partitions: 1, replicationFactor } })
  const producer = cluster.client.producer()
  const written: string[] = []
  let isStopped = false
  const write = async (): Promise<void> => {
    for (; !isStopped; await cluster.sleep(200)) {
      await producer.send({ topic, value: String(written.length) })
      written.push(String(written.length))
    }
  }
  const writing = write()
  await cluster.until(() => written.length > 0)
  return async () => {
    isStopped = true
    await writing
    const stored: string[] = []
    for await (const { value } of cluster.client.consumer({ topic, stopAtEnd: true }))
      stored.push(Buffer.from(value ?? []).toString())
    assert.deepEqual(stored, written)
  }
}
