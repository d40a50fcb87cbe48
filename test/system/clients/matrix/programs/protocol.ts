// What every program of the matrix does, in any language. Its arguments are
//
//   MODE BROKERS TOPIC NAME
//
// It logs in over TLS with SCRAM-SHA-256, as the variables of support/logins.ts say.
// NAME is its group id or transactional id. For each input line "ROUND commit|abort", a producer
// sends the value ROUND to each partition; a transactional one does so in one transaction. It prints
//
//   acked|aborted|failed PARTITION ROUND [ERROR]
//
// for each record, and never sends one again itself. A consumer starts at the earliest offset and prints
//
//   joined
//   record PARTITION ROUND OFFSET
//   error ERROR
//
// A program exits only when its client cannot be used any more.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { inspect } from 'node:util'

export const PARTITIONS: readonly number[] = [0, 1, 2, 3, 4, 5, 6, 7]

export type Outcome = 'acked' | 'aborted' | 'failed'

export interface Message {
  readonly partition: number
  readonly value: string
}

/** kcat needs these: it reads its input in blocks, and reports deliveries only after a new record. */
export const FILLER: Message = { partition: 0, value: '-'.repeat(1024) }

type Send = (messages: Message[]) => Promise<unknown>

interface Transaction {
  readonly send: Send
  commit(): Promise<unknown>
  abort(): Promise<unknown>
}

export function programArguments(): {
  mode: string
  brokers: string[]
  topic: string
  name: string
} {
  const [mode = '', brokers = '', topic = '', name = ''] = process.argv.slice(2)
  return { mode, brokers: brokers.split(','), topic, name }
}

/** Loads a package from `CLIENT_DIR`, or else from this project. */
export function loadClient(name: string): Promise<unknown> {
  const dir = process.env['CLIENT_DIR']
  const from = dir === undefined ? import.meta.url : resolve(dir, 'package.json')
  return import(createRequire(from).resolve(name))
}

export async function* rounds(): AsyncGenerator<{ messages: Message[]; aborts: boolean }> {
  for await (const line of createInterface(process.stdin)) {
    const [value = '', end] = line.split(' ')
    yield {
      messages: PARTITIONS.map((partition) => ({ partition, value })),
      aborts: end === 'abort',
    }
  }
}

export function report(outcome: Outcome, messages: readonly Message[], error?: unknown): void {
  if (error !== undefined) console.error(inspect(error, { depth: 7 }))
  const reason = error instanceof Error ? error.message.split('\n')[0] : ''
  console.log(
    messages.map(({ partition, value }) => `${outcome} ${partition} ${value} ${reason}`).join('\n'),
  )
}

/** Sends each round in one call, and awaits it. */
export async function produce(send: Send): Promise<void> {
  for await (const { messages } of rounds()) {
    await send(messages).then(
      () => report('acked', messages),
      (error: unknown) => report('failed', messages, error),
    )
  }
}

export async function transact(begin: () => Promise<Transaction>): Promise<void> {
  for await (const { messages, aborts } of rounds()) {
    const transaction = await begin()
    try {
      await transaction.send(messages)
      await (aborts ? transaction.abort() : transaction.commit())
      report(aborts ? 'aborted' : 'acked', messages)
    } catch (error) {
      report('failed', messages, error)
      await transaction.abort()
    }
  }
}
