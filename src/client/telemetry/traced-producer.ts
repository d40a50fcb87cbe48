// A producer's methods with spans around them. An invalid argument is passed on for the producer to
// refuse.

import { types } from 'node:util'
import type * as Api from '@opentelemetry/api'
import { assert } from '../../base/assert.ts'
import { nextTurn } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CloseOptions, ConsumerRecord, Producer, ProducerRecord } from '../api.ts'
import { headerList } from '../producer/record.ts'
import { copyOf } from '../record-conversion.ts'
import { nameOf } from '../topic-definition.ts'
import type { Transaction } from '../transaction/api.ts'
import { hasFields, isIterable, isOmitted } from '../validation/arguments.ts'
import type { Outgoing, Telemetry } from './telemetry.ts'
import type { Header } from './trace-headers.ts'

interface Prepared extends Outgoing {
  /** The record to send, with the context in its headers. */
  withContext(context: Api.Context): ProducerRecord
}

export function tracedProducer(
  producer: Producer,
  telemetry: Telemetry,
  clock: Clock,
  transactionalId: string | undefined,
): Partial<Producer> {
  const flush = producer.flush.bind(producer)
  const close = producer.close.bind(producer)
  // A traced send settles a few microtasks later, and must still do so before these.
  const afterSends = async (done: Promise<void>): Promise<void> => {
    try {
      await done
    } finally {
      await nextTurn(clock)
    }
  }
  return {
    flush: () => afterSends(flush()),
    close: (options?: CloseOptions) => afterSends(close(options ?? {})),
    ...(transactionalId === undefined
      ? tracedSends(producer, telemetry)
      : { transaction: tracedTransactions(producer, telemetry, transactionalId) }),
  }
}

function tracedTransactions(
  producer: Producer,
  telemetry: Telemetry,
  transactionalId: string,
): Producer['transaction'] {
  const transaction = producer.transaction.bind(producer)
  return (work, input) => {
    if (typeof work !== 'function') return transaction(work, input)
    const records: unknown = hasFields(input) ? input['records'] : undefined
    const inputs = Array.isArray(records) ? records.map((each) => prepare(each, telemetry)) : []
    return telemetry.transaction(
      transactionalId,
      inputs.map(({ headers }) => headers),
      () => transaction((tx) => runTraced(work, tx, telemetry), input),
    )
  }
}

function tracedSends(target: Transaction, telemetry: Telemetry): Transaction {
  const send = target.send.bind(target)
  const sendBatch = target.sendBatch.bind(target)
  return {
    send(record, options) {
      const prepared = prepare(record, telemetry)
      return telemetry.send([prepared], false, (context) =>
        send(prepared.withContext(context), options),
      )
    },
    sendBatch(records, options) {
      const list: unknown = types.isSet(records) ? [...records] : records
      if (!Array.isArray(list) || list.length === 0) return sendBatch(records, options)
      const prepared = Array.from(list, (record) => prepare(record, telemetry))
      return telemetry.send(prepared, true, (context) =>
        sendBatch(
          prepared.map((each) => each.withContext(context)),
          options,
        ),
      )
    },
  }
}

/** A send that is not awaited fails only its transaction, unless it comes after the end of `work`. */
async function runTraced<T>(
  work: (tx: Transaction) => T | Promise<T>,
  tx: Transaction,
  telemetry: Telemetry,
): Promise<T> {
  let hasEnded = false
  const traced = tracedSends(tx, telemetry)
  const handled = <Result>(sent: Promise<Result>): Promise<Result> => {
    sent.catch(() => {})
    return sent
  }
  try {
    return await work({
      ...tx,
      send: (...args) => (hasEnded ? tx.send(...args) : handled(traced.send(...args))),
      sendBatch: (...args) =>
        hasEnded ? tx.sendBatch(...args) : handled(traced.sendBatch(...args)),
    })
  } finally {
    hasEnded = true
  }
}

/** The results of a pipeline's transform, with the context of that call in their headers. */
export function tracedOutputs(
  outputs: readonly unknown[],
  input: ConsumerRecord,
  telemetry: Telemetry,
): readonly unknown[] {
  const context = telemetry.contextOf(input)
  assert(context !== undefined, 'the transform has been called')
  return outputs.map((output) => prepare(output, telemetry).withContext(context))
}

function prepare(record: unknown, telemetry: Telemetry): Prepared {
  const unchanged = (to: unknown) => () => to as ProducerRecord
  if (!hasFields(record)) return { topic: undefined, headers: [], withContext: unchanged(record) }
  const fields = copyOf(record)
  const { headers: given } = fields
  const topic = nameOf(fields['topic'])
  const name = typeof topic === 'string' && topic !== '' ? topic : undefined
  // An iterator can be read only once.
  const listed = isIterable(given) ? [...given] : given
  let headers: readonly Header[]
  try {
    headers = isOmitted(listed) ? [] : headerList(listed, String)
  } catch {
    return { topic: name, headers: [], withContext: unchanged({ ...fields, headers: listed }) }
  }
  return {
    topic: name,
    headers,
    withContext: (context) =>
      ({ ...fields, headers: telemetry.headers.inject(headers, context) }) as ProducerRecord,
  }
}
