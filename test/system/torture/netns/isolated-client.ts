// A client process that runs on a broker's host and is partitioned with it. On request, it writes
// to a topic's second partition and reports the result.
//
//   parent ── { topic, value, way } ──>   <── { value, ms, offset | code, message } ──

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { clientStreams } from '../../../../src/app/client-tls.ts'
import { EastGuard, EastGuardError, type Producer } from '../../../../src/index.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import { authenticate } from '../../../../src/wire/native/access.ts'
import { ACKS_ALL } from '../../../../src/wire/native/produce.ts'
import { batchOf, RawClient, slotOf } from '../../../support/broker/raw-client.ts'
import { inheritedLogin } from '../../../support/logins.ts'
import type { Host } from './hosts.ts'

const PARTITION = 1

/** Deadline for an isolated client's error: a lease, the leader's grace period, and timer slack. */
export const TOLD_MS = 5000
/** Timeout for writes that should succeed; longer than any automatic recovery. */
const PATIENT_MS = 60_000

/** One request to one broker, without the SDK and with all the time it wants: when it is answered, and how, is up to the broker. */
interface Direct {
  readonly host: string
  readonly port: number
  readonly topicId: TopicId
}

export type Way = 'patient' | 'impatient' | Direct

interface Asked {
  readonly topic: string
  readonly value: string
  readonly way: Way
}

export interface Told {
  readonly value: string
  readonly ms: number
  readonly offset?: number
  readonly code?: string
  readonly message?: string
}

export class IsolatedClient {
  private readonly child: ChildProcess
  private readonly waiting = new Map<string, (told: Told) => void>()

  constructor(host: Host, seeds: readonly string[], login: NodeJS.ProcessEnv) {
    const [command, ...words] = [...host.enter, process.execPath]
    const program = fileURLToPath(new URL('./isolated-client.js', import.meta.url))
    this.child = spawn(command, [...words, program, ...seeds], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, ...login },
    })
    this.child.once('exit', (code, signal) =>
      assert.ok(this.child.killed, `the client on ${host.host} exited with ${code ?? signal}`),
    )
    this.child.on('message', (told: Told) => {
      this.waiting.get(told.value)?.(told)
      this.waiting.delete(told.value)
    })
  }

  write(asked: Asked): Promise<Told> {
    return new Promise((resolve) => {
      this.waiting.set(asked.value, resolve)
      this.child.send(asked)
    })
  }

  close(): void {
    this.child.kill('SIGKILL')
  }
}

/** Producers are reused, because an isolated client cannot obtain a new producer id. */
class Writer {
  private readonly impatient: Producer
  private readonly patient: Producer

  constructor(seeds: readonly string[]) {
    const client = new EastGuard({ ...inheritedLogin().sdk, seeds })
    this.impatient = client.producer({ acks: 'all', deliveryTimeoutMs: TOLD_MS })
    this.patient = client.producer({ acks: 'all', deliveryTimeoutMs: PATIENT_MS })
  }

  async write({ topic, value, way }: Asked): Promise<Told> {
    const beganMs = performance.now()
    const ms = (): number => Math.round(performance.now() - beganMs)
    try {
      const { offset } = await (typeof way === 'string'
        ? this[way].send({ topic, value, partition: PARTITION })
        : sendDirect(way, value))
      return { value, ms: ms(), offset }
    } catch (error) {
      const code = error instanceof EastGuardError ? error.code : 'not ours'
      return { value, ms: ms(), code, message: String(error) }
    }
  }
}

async function sendDirect(
  { host, port, topicId }: Direct,
  value: string,
): Promise<{ readonly offset: number }> {
  const {
    tls,
    credentials: { user, password },
  } = inheritedLogin().sdk
  const client = await RawClient.ready(port, host, clientStreams(tls))
  const late = setTimeout(() => client.close(), PATIENT_MS)
  try {
    await client.ask(authenticate, {
      mechanism: 'PLAIN',
      message: Buffer.from(`\0${user}\0${password}`),
    })
    const slot = slotOf(topicId, PARTITION, batchOf([value], undefined, Date.now()))
    const [result] = await client.produce([slot], ACKS_ALL, PATIENT_MS)
    if (result?.error !== undefined) throw new EastGuardError(result.error, result.message)
    return { offset: result?.baseOffset ?? -1 }
  } finally {
    clearTimeout(late)
    client.close()
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const writer = new Writer(process.argv.slice(2))
  process.on('message', (asked: Asked) => {
    void writer.write(asked).then((told) => process.send?.(told))
  })
  process.once('disconnect', () => process.exit(0))
}
