// Each topic's shared cursor, stored as a committed offset. A broker serves its waiting GETs in
// rounds: fetch the cursor, read records, compare-and-set the cursor, respond. If another broker
// moved the cursor first, the round is repeated.
//
// The commit metadata lists a token for the last commit of each broker. After a lost response, the
// token shows whether the commit took effect, so that a fail-over does not skip records.

import { toHex } from '../../base/bytes.ts'
import { type Deadline, sleep } from '../../base/timing.ts'
import type { StoredRecord } from '../../model/batch/decode.ts'
import { NO_OFFSET, type OffsetCommit } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Clock } from '../../ports/clock.ts'
import { readFrom } from './read.ts'
import type { WalrusClientSession } from './session.ts'
import { limit, retry, timedOut, timeLeft } from './time-limits.ts'
import { CURSOR_COMMIT_MS_MIN } from './timings.ts'

const TOKENS_MAX = 16
/** The broker nearest to the cursor would win every race, so it pauses after some rounds. */
const PAUSE_PROBABILITY = 1 / 16
const PAUSE_MS_MAX = 100
const LEADER = "the leader of the topic's cursor"

type Position = Pick<OffsetCommit, 'offset' | 'metadata'>

interface Waiter {
  readonly session: WalrusClientSession
  readonly count: number
  readonly deadline: Deadline
  resolve(records: readonly StoredRecord[]): void
  reject(error: unknown): void
}

export class Cursors {
  /** A connection has at most one waiter per topic. */
  private readonly queues = new Map<TopicId, Set<Waiter>>()

  /** Consumes up to `count` records. Empty only at the end of the log. */
  take(
    session: WalrusClientSession,
    topic: TopicView,
    count: number,
    deadline: Deadline,
  ): Promise<readonly StoredRecord[]> {
    const taken = new Promise<readonly StoredRecord[]>((resolve, reject) => {
      const queue = this.queues.get(topic.topicId) ?? new Set()
      queue.add({ session, count, deadline, resolve, reject })
      if (this.queues.has(topic.topicId)) return
      this.queues.set(topic.topicId, queue)
      void this.serve(session.ports.clock, topic, queue)
    })
    // The extra millisecond lets the round report the more specific error.
    return limit(session, deadline, LEADER, taken, timeLeft(session, deadline) + 1)
  }

  private async serve(clock: Clock, topic: TopicView, queue: Set<Waiter>): Promise<void> {
    while (queue.size > 0) {
      const first = [...queue].reduce((a, b) => (b.deadline.atMs < a.deadline.atMs ? b : a))
      const startedAt = clock.monotonic()
      const committed = await runRound(topic, queue, first)
      if (committed && first.session.ports.random.float() < PAUSE_PROBABILITY) {
        await sleep(clock, Math.min(PAUSE_MS_MAX, 2 * (clock.monotonic() - startedAt)))
      }
    }
    this.queues.delete(topic.topicId)
  }
}

/** Removes the waiters that it settles. Returns whether it moved the cursor. */
async function runRound(
  topic: TopicView,
  queue: Set<Waiter>,
  { session, deadline }: Waiter,
): Promise<boolean> {
  // A round runs with one user's permissions and quota.
  const user = session.context.principal?.name
  const waiters = [...queue].filter((waiter) => waiter.session.context.principal?.name === user)
  if (dropExpired(waiters, queue)) return false
  const charge = session.broker.memory.sharedCharge('responses')
  try {
    const count = waiters.reduce((sum, waiter) => sum + waiter.count, 0)
    const position = await fetchPosition(session, topic, deadline)
    const { records, nextOffset, onDelivered } = await readFrom(
      session,
      topic.topicId,
      position.offset,
      count,
      deadline,
      charge,
    )
    const last = records.at(-1)
    if (last !== undefined) {
      if (dropExpired(waiters, queue)) return false
      if (!(await advance(session, topic, position, nextOffset, deadline))) return false
      onDelivered?.()
    } else if (nextOffset > Math.max(0, position.offset)) {
      // Only the cursor's lag depends on this commit, and the next GET repeats it if it fails.
      await advance(session, topic, position, nextOffset, deadline).catch(() => false)
    }
    let next = 0
    for (const waiter of waiters) {
      if (last !== undefined && next >= records.length) break
      queue.delete(waiter)
      waiter.resolve(records.slice(next, next + waiter.count))
      next += waiter.count
    }
    return last !== undefined
  } catch (error) {
    for (const waiter of waiters) {
      queue.delete(waiter)
      waiter.reject(error)
    }
    return false
  } finally {
    // The connections charge their responses before the next turn.
    session.ports.clock.nextTurn(() => charge.release())
  }
}

function dropExpired(waiters: readonly Waiter[], queue: Set<Waiter>): boolean {
  const expired = waiters.filter(
    ({ session, deadline }) =>
      session.disconnected || timeLeft(session, deadline) < CURSOR_COMMIT_MS_MIN,
  )
  for (const waiter of expired) {
    queue.delete(waiter)
    waiter.reject(timedOut(LEADER))
  }
  return expired.length > 0
}

function groupOf({ name }: TopicView): string {
  return `walrus.${name}`
}

async function fetchPosition(
  session: WalrusClientSession,
  topic: TopicView,
  deadline: Deadline,
): Promise<Position> {
  const { broker, context } = session
  const group = await retry(session, deadline, LEADER, () =>
    broker.offsets.fetch(context, groupOf(topic)),
  )
  const stored = group?.offsets.find(({ topicId }) => topicId === topic.topicId)
  return stored ?? { offset: NO_OFFSET, metadata: '' }
}

async function advance(
  session: WalrusClientSession,
  topic: TopicView,
  from: Position,
  offset: number,
  deadline: Deadline,
): Promise<boolean> {
  const { broker, context, ports } = session
  const prefix = `${broker.identity.nodeId.slice(0, 8)}:`
  const token = prefix + toHex(ports.random.bytes(8))
  const others = from.metadata.split(' ').filter((each) => each !== '' && !each.startsWith(prefix))
  const request = {
    group: groupOf(topic),
    topicId: topic.topicId,
    partition: 0,
    expected: from.offset,
    offset,
    metadata: [token, ...others].slice(0, TOKENS_MAX).join(' '),
  }
  let attempts = 0
  const advanced = await retry(session, deadline, LEADER, () => {
    attempts++
    return broker.offsets.advance(context, request)
  })
  if (advanced || attempts === 1) return advanced
  return (await fetchPosition(session, topic, deadline)).metadata.includes(token)
}
