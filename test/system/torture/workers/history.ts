// The clients' history of a run, and its checks. A record's value is `KEY/VERSION`, and the versions
// of a key are single digits that are sent in order.

export interface Call {
  readonly value: string
  /** The epoch of the partition's owner. It orders the calls of different processes. */
  readonly epoch: number
}

export interface WorkerHistory {
  readonly calls: readonly Call[]
  /** It was closed, and has warned of neither an eviction nor a failed commit. */
  readonly isClean: boolean
}

export interface Placed {
  readonly value: string
  readonly partition: number
  readonly offset: number | null
}

export interface History {
  /** Every record is sent until it is acknowledged. */
  readonly acknowledged: readonly Placed[]
  readonly stored: readonly Placed[]
  readonly deadLetters: readonly string[]
  readonly workers: readonly WorkerHistory[]
}

export function violationsOf(history: History): string[] {
  const deadLetters = history.deadLetters.map((value) => `${value} became a dead letter`)
  return [...checkStored(history), ...deadLetters, ...checkCalls(history)]
}

function* checkStored({ acknowledged, stored }: History): Iterable<string> {
  const placesOf = (records: readonly Placed[]): Set<string> =>
    new Set(records.map(({ value, partition, offset }) => `${value} at ${partition}:${offset}`))
  const [promised, found] = [placesOf(acknowledged), placesOf(stored)]
  for (const place of promised) if (!found.has(place)) yield `${place} is missing`
  for (const place of found) if (!promised.has(place)) yield `${place} was never acknowledged`
  const seen = new Set<string>()
  for (const { value } of stored) {
    if (seen.has(value)) yield `${value} is stored twice`
    seen.add(value)
  }
}

function* checkCalls({ acknowledged, workers }: History): Iterable<string> {
  const ordered = workers
    .flatMap(({ calls, isClean }) => calls.map((call) => ({ isClean, ...call })))
    .sort((a, b) => a.epoch - b.epoch)
  const wasClean = new Map<string, boolean>()
  for (const { value, isClean } of ordered) {
    if (wasClean.get(value) === true) yield `${value} was repeated after a clean hand-over`
    wasClean.set(value, isClean)
  }
  const sent = [...new Set(acknowledged.map(({ value }) => value))].sort()
  for (const value of sent) if (!wasClean.has(value)) yield `${value} was never handled`
  const last = lastByKey(ordered.map(({ value }) => value))
  for (const [key, newest] of lastByKey(sent))
    if (last.get(key) !== newest) yield `${key} ended on ${last.get(key)} instead of ${newest}`
}

function lastByKey(values: readonly string[]): Map<string, string> {
  return new Map(values.map((value) => [value.slice(0, value.indexOf('/')), value]))
}
