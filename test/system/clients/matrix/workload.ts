// The rows' clients on one cluster. Each producer has its own topic, and the consumers share one.

import assert from 'node:assert/strict'
import type { Needs } from '../../../support/deployment.ts'
import { pause } from '../../../support/time.ts'
import type { Harness } from '../harness.ts'
import { type Cluster, createTopics, partitionsOf, type Users } from './clusters.ts'
import type { Stored } from './history.ts'
import { FILLER, PARTITIONS } from './programs/protocol.ts'
import { RunningClient } from './running-client.ts'
import { MODES, program, type Row } from './table.ts'

export const FEED = 'feed'
/** One producer gets a round per tick, so the load does not grow with the number of rows. */
const TICK_MS = 80
/** Longer than the clients' session and request time-outs. */
const STALL_MS = 75_000

function topicOf({ name, mode }: Row): string {
  return MODES[mode] === 'consumer' ? FEED : name
}

/** Each program has a user of its own name, with grants only on its topic and its group or id. */
export function usersOf(rows: readonly Row[]): Users {
  const needsOf = (row: Row): Needs => ({
    topics: [topicOf(row)],
    groups: MODES[row.mode] === 'consumer' ? [row.name] : [],
    transactionalIds: MODES[row.mode] === 'transactions' ? [row.name] : [],
  })
  return {
    feeder: { topics: [FEED] },
    ...Object.fromEntries(rows.map((row) => [row.name, needsOf(row)])),
  }
}

export class Workload {
  readonly harness: Harness
  readonly cluster: Cluster
  readonly topics: readonly string[]
  readonly feeder: RunningClient
  readonly running = new Map<Row, RunningClient>()
  /** For each topic, how often Metadata has shown a partition with another leader. */
  readonly moves = new Map<string, number>()
  private readonly rows: readonly Row[]
  private readonly leaders = new Map<string, number>()
  private readonly clients: RunningClient[]
  private timer: NodeJS.Timeout | undefined
  private isPaused = true

  constructor(harness: Harness, cluster: Cluster, rows: readonly Row[]) {
    this.harness = harness
    this.cluster = cluster
    this.rows = rows
    this.topics = [...new Set([FEED, ...rows.map(topicOf)])]
    this.feeder = new RunningClient(
      harness,
      this.cluster,
      'feeder',
      [process.execPath, program('feeder')],
      'plain',
      FEED,
    )
    this.clients = [this.feeder]
  }

  /** Starts one library at a time, because all at once can starve the brokers of CPU. */
  async start(): Promise<void> {
    const { harness, rows } = this
    await createTopics(harness, this.topics)
    await this.cluster.healthy()
    this.feeder.sendRound()
    for (const library of new Set(rows.map(({ client }) => client))) {
      for (const row of rows.filter(({ client }) => client === library)) {
        const client = new RunningClient(
          harness,
          this.cluster,
          row.name,
          library.command(),
          row.mode,
          topicOf(row),
        )
        this.running.set(row, client)
        this.clients.push(client)
        client.sendRound()
      }
      await this.untilIdle()
    }
    const producers = this.clients.filter(({ role }) => role !== 'consumer')
    let tick = 0
    this.timer = setInterval(() => {
      if (!this.isPaused) producers[tick++ % producers.length]?.sendRound()
    }, TICK_MS)
  }

  /** Makes a change, and waits until each client has written or read a later round. */
  async step(name: string, change: () => Promise<unknown>): Promise<void> {
    this.announce(name)
    await change()
    const rounds = new Map(this.clients.map((client) => [client, this.writerFor(client).round]))
    this.isPaused = false
    await this.untilEach((client) => client.progress > (rounds.get(client) ?? 0))
    await this.countMoves()
  }

  announce(step: string): void {
    console.log(`${new Date().toISOString()} round ${this.feeder.round}: ${step}`)
    for (const client of this.clients) client.step = step
  }

  /** Pauses the producers until the next step, lets the consumers catch up, and judges them all. */
  async check(): Promise<void> {
    this.isPaused = true
    await this.untilIdle()
    await Promise.all(
      this.topics.map(async (topic) => {
        const clients = this.clients.filter((client) => client.topic === topic)
        const log = await this.readLog(topic, clients[0]?.progress ?? 0)
        for (const client of clients) client.check(log)
      }),
    )
  }

  /** Lets each producer finish that many more rounds. */
  async sendRounds(count: number): Promise<void> {
    const done = new Map(this.clients.map((client) => [client, client.roundsMs.length]))
    this.isPaused = false
    // Each round has its own deadline.
    for (let i = 0; i < count; i++) {
      await this.untilEach(
        (client) =>
          client.role === 'consumer' || client.roundsMs.length > (done.get(client) ?? 0) + i,
      )
    }
  }

  untilIdle(): Promise<void> {
    return this.untilEach((client) =>
      client.role === 'consumer' ? client.progress >= this.feeder.round : client.isIdle,
    )
  }

  async countMoves(): Promise<void> {
    for (const { topic, partitionIndex, leaderId } of await partitionsOf(
      this.harness,
      this.topics,
    )) {
      if (leaderId < 0) continue
      const key = `${topic} ${partitionIndex}`
      if ((this.leaders.get(key) ?? leaderId) !== leaderId)
        this.moves.set(topic, (this.moves.get(topic) ?? 0) + 1)
      this.leaders.set(key, leaderId)
    }
  }

  /** The brokers that led the topic's partitions when moves were last counted. */
  leadersOf(topic: string): Set<number | undefined> {
    return new Set(PARTITIONS.map((partition) => this.leaders.get(`${topic} ${partition}`)))
  }

  async stop(): Promise<void> {
    clearInterval(this.timer)
    for (const client of this.clients) client.stop()
    await Promise.all(this.clients.map((client) => this.harness.stop(client.program, 'SIGTERM')))
  }

  private writerFor(client: RunningClient): RunningClient {
    return client.role === 'consumer' ? this.feeder : client
  }

  /** A commit is acknowledged before its markers are written, so the last round may appear late. */
  private async readLog(topic: string, lastRound: number): Promise<Stored[]> {
    for (let attempt = 1; ; attempt++) {
      const log = (await this.cluster.read(topic))
        .filter(({ value }) => value !== FILLER.value)
        .map(({ partition, offset, value }) => ({ partition, offset, round: Number(value) }))
      const last = log.filter(({ round }) => round === lastRound)
      if (last.length >= PARTITIONS.length || attempt === 10) return log
      await pause(500)
    }
  }

  /**
   * A client has stalled if it is not there and has finished no further round for `STALL_MS`. It is
   * stopped, and the others go on.
   */
  private async untilEach(holds: (client: RunningClient) => boolean): Promise<void> {
    const follow = async (client: RunningClient): Promise<void> => {
      let last = { round: client.progress, atMs: performance.now() }
      while (!client.isStopped && !holds(client)) {
        if (client.progress > last.round) last = { round: client.progress, atMs: performance.now() }
        if (performance.now() - last.atMs >= STALL_MS) {
          client.note('stalled', `after round ${client.progress}`)
          client.stop()
        }
        await pause(TICK_MS)
      }
    }
    await Promise.all(this.clients.map(follow))
    assert.ok(!this.feeder.isStopped, `the feeder has failed: ${this.feeder.program.stderr}`)
  }
}
