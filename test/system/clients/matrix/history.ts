// Judges a client by what it was told, beside what a reader finds in the topic.

import { type Outcome, PARTITIONS } from './programs/protocol.ts'

/** Each kind of harm, as the manual words it. */
export const HARMS = {
  missing: 'loses records',
  partial: 'commits part of a transaction',
  unexpected: 'has aborted or unknown records',
  reordered: 'reorders',
  repeated: 'repeats',
  errors: 'gets errors',
  rejoins: 'rejoins',
  died: 'stops with an error',
  stalled: 'stalls',
  slow: 'stays slow after a move',
} as const

export type Harm = keyof typeof HARMS

export interface Finding {
  readonly harm: Harm
  readonly detail: string
}

interface Sent {
  readonly partition: number
  readonly round: number
}

export interface Stored extends Sent {
  readonly offset: number
}

export interface Answer extends Sent {
  readonly outcome: Outcome
}

function nameOf({ partition, round }: Sent): string {
  return `round ${round} in partition ${partition}`
}

function findings(harm: Harm, records: readonly Sent[]): Finding[] {
  return records.map((record) => ({ harm, detail: nameOf(record) }))
}

function absent<T>(records: readonly T[], from: readonly T[], id: (record: T) => string): T[] {
  const present = new Set(from.map(id))
  return records.filter((record) => !present.has(id(record)))
}

/** In each partition, `field` must rise. */
function checkOrder(records: readonly Stored[], field: 'round' | 'offset'): Finding[] {
  const seen = new Set<string>()
  const highest = new Map<number, number>()
  return records.flatMap((record) => {
    const { partition, [field]: position } = record
    const id = `${partition} ${position}`
    if (seen.has(id)) return findings('repeated', [record])
    seen.add(id)
    if (position < (highest.get(partition) ?? -1)) return findings('reordered', [record])
    highest.set(partition, position)
    return []
  })
}

/** `log` has the committed records. One that failed or has no answer may be stored or not. */
export function checkProducer(answers: readonly Answer[], log: readonly Stored[]): Finding[] {
  const acked = answers.filter(({ outcome }) => outcome === 'acked')
  const aborted = new Set(answers.filter(({ outcome }) => outcome === 'aborted').map(nameOf))
  return [
    ...findings('missing', absent<Sent>(acked, log, nameOf)),
    ...findings(
      'unexpected',
      log.filter((record) => aborted.has(nameOf(record))),
    ),
    ...checkOrder(log, 'round'),
  ]
}

export function checkTransactions(log: readonly Stored[]): Finding[] {
  const stored = new Set(log.map(nameOf))
  return [...new Set(log.map(({ round }) => round))]
    .filter((round) => PARTITIONS.some((partition) => !stored.has(nameOf({ partition, round }))))
    .map((round) => ({ harm: 'partial', detail: `round ${round}` }))
}

/** A consumer must have read the log up to its last record. One that falls behind has stalled. */
export function checkConsumer(read: readonly Stored[], log: readonly Stored[]): Finding[] {
  const id = (record: Stored): string => `${nameOf(record)} at ${record.offset}`
  const passed = ({ partition, offset }: Stored): boolean =>
    read.some((record) => record.partition === partition && record.offset > offset)
  return [
    ...findings('missing', absent(log, read, id).filter(passed)),
    ...findings('unexpected', absent(read, log, id)),
    ...checkOrder(read, 'offset'),
  ]
}
