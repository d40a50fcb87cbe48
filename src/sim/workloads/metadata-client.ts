// Metadata workload: creates, alters, deletes and describes topics, and records the history.
// Clients share a few topic names so that they conflict.
//
// Bypasses SDK retries because the linearizability checker needs one outcome per request. An
// unanswered request may take effect at any time, or never.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Prng, prng } from '../../base/prng.ts'
import { sleep } from '../../base/timing.ts'
import { Cluster } from '../../client/network/cluster.ts'
import type { LogIn } from '../../client/network/login.ts'
import type { ClientPorts } from '../../client/ports.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Address } from '../../ports/streams.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import type { Message } from '../../wire/native/message.ts'
import { alterTopic, createTopic, deleteTopic } from '../../wire/native/topics.ts'
import { exempt } from '../checkers/exemptions.ts'
import type { Attempt, Operation, Outcome, PolicyValues } from '../checkers/linear/types.ts'
import { oneOf } from '../faults/random.ts'
import type { Watcher } from '../machine.ts'
import { brokerHost, CLIENT_PORT } from '../settings.ts'

const NAMES = 6
const TOKEN_BYTES = 16
/** Target number of attempts per run. Think time shrinks when requests are slow. */
const ATTEMPTS_WANTED = 72
const TIMEOUTS_MS = [200, 500, 2000] as const
/** Maximum attempts per topic creation. */
const ATTEMPTS_MAX = 3
const SEGMENT_ENTRIES = [10, 20] as const
const RETENTION_MS_MIN = 3_600_000
/** Enough distinct values that a retention almost always identifies the write that set it. */
const RETENTIONS = 1_000_000_000

/** Error codes that guarantee the request has no effect. */
const REFUSALS: ReadonlySet<string> = new Set([
  'CONNECTION_FAILED',
  'TOO_MANY_REQUESTS',
  'NOT_READY',
  'NOT_LEADER',
  'METADATA_CONFLICT',
  'METADATA_UNAVAILABLE',
  'INVALID_POLICY',
  'NOT_ENOUGH_BROKERS',
  'STORAGE_FULL',
  'CLUSTER_MISMATCH',
])

/** The brokers of one cluster, by index. */
interface ClusterScope {
  readonly name: string
  readonly brokers: readonly number[]
  /** Generation, incremented when the cluster loses its metadata. */
  readonly generation: number
}

export interface MetadataClientOptions {
  readonly host: string
  readonly realm: ClusterScope
  /** Defaults to the broker's simulated address. */
  readonly addressOf?: (broker: number) => Address
  readonly ports: ClientPorts
  readonly logIn?: LogIn | undefined
  readonly seed: number
  /** A clock shared by all clients. */
  readonly nowMs: () => number
  /** Maximum pause between attempts. By default derived from ATTEMPTS_WANTED. */
  readonly thinkMsMax?: number
  readonly watcher: Pick<Watcher, 'trace'>
}

interface Request<Q, S> {
  readonly message: Message<Q, S>
  readonly request: Q
  readonly outcomeOf: (answer: S) => Outcome
}

export class MetadataClient {
  readonly attempts: Attempt[] = []
  /** Number of attempts with a definite result. */
  done = 0
  private readonly options: MetadataClientOptions
  private readonly rng: Prng
  private cluster: Cluster
  /** The cluster generation that the connections belong to. */
  private generation: number
  private stopped = false

  constructor(options: MetadataClientOptions) {
    this.options = options
    this.rng = prng(options.seed)
    this.generation = options.realm.generation
    this.cluster = this.connect()
  }

  /** Sends requests sequentially until `untilMs` or `stop()`. */
  async work(untilMs: number): Promise<void> {
    const { nowMs } = this.options
    while (!this.stopped && nowMs() < untilMs) {
      await this.pause(this.rng.float() * this.thinkMsMax(untilMs))
      this.renew()
      const name = `${this.options.realm.name}-${this.generation}-${this.rng.below(NAMES)}`
      const timeoutMs = oneOf(this.rng, TIMEOUTS_MS)
      const kind = this.rng.below(100)
      if (kind < 25) await this.create(name, timeoutMs)
      else if (kind < 45) await this.attempt(name, this.alteration(), timeoutMs)
      else if (kind < 60) await this.attempt(name, { kind: 'delete' }, timeoutMs)
      else await this.attempt(name, { kind: 'describe' }, timeoutMs)
    }
  }

  private thinkMsMax(untilMs: number): number {
    const { nowMs, thinkMsMax } = this.options
    const left = Math.max(1, ATTEMPTS_WANTED - this.attempts.length)
    return thinkMsMax ?? (2 * (untilMs - nowMs())) / left
  }

  stop(): void {
    this.stopped = true
  }

  close(): void {
    this.cluster.close()
  }

  /**
   * Liveness check: retries each kind of operation. Resolves with the one that timed out, if any.
   */
  async prove(broker: number | undefined, untilMs: number): Promise<string | undefined> {
    this.renew()
    const name = `${this.options.realm.name}-${this.generation}-${this.options.host}-${broker ?? 'any'}`
    const todo: readonly Operation[] = [
      { kind: 'create', policy: this.policy(), token: this.token(), ifNotExists: false },
      { kind: 'describe' },
      this.alteration(),
      { kind: 'delete' },
    ]
    for (const operation of todo) {
      for (;;) {
        const { kind } = await this.attempt(name, operation, 2000, broker)
        // Any definite result counts: an unanswered attempt may have deleted the topic.
        if (kind !== 'refused' && kind !== 'unknown') break
        if (this.options.nowMs() > untilMs) {
          return `${operation.kind} at ${broker === undefined ? 'any broker' : brokerHost(broker)}`
        }
        await this.pause(100)
      }
    }
    return undefined
  }

  private async create(name: string, timeoutMs: number): Promise<void> {
    const ifNotExists = this.rng.below(3) === 0
    const operation = {
      kind: 'create',
      policy: this.policy(),
      token: this.token(),
      ifNotExists,
    } as const
    for (let left = 1 + this.rng.below(ATTEMPTS_MAX); left > 0; left--) {
      const { kind } = await this.attempt(name, operation, timeoutMs)
      if (kind !== 'unknown' && kind !== 'refused') return
      await this.pause(10 + this.rng.below(50))
    }
  }

  private async attempt(
    name: string,
    operation: Operation,
    timeoutMs: number,
    at?: number,
  ): Promise<Outcome> {
    const { host, realm, nowMs, watcher } = this.options
    const broker = at ?? oneOf(this.rng, realm.brokers)
    const callMs = nowMs()
    const generation = this.generation
    const outcome = await this.ask(broker, name, operation, timeoutMs)
    // Ignore responses from a later cluster generation.
    const known = realm.generation === generation ? outcome : UNKNOWN
    const returnMs = known.kind === 'unknown' ? undefined : nowMs()
    this.attempts.push({ process: host, name, callMs, returnMs, operation, outcome: known })
    if (known.kind !== 'unknown' && known.kind !== 'refused') this.done++
    watcher.trace(`${host}: ${operation.kind} ${name} at ${brokerHost(broker)}: ${known.kind}`)
    return known
  }

  private ask(
    broker: number,
    name: string,
    operation: Operation,
    timeoutMs: number,
  ): Promise<Outcome> {
    switch (operation.kind) {
      case 'create': {
        const { token, ifNotExists, policy } = operation
        return this.send(broker, operation, timeoutMs, {
          message: createTopic,
          request: { name, token, ifNotExists, policy: policyOf(policy) },
          outcomeOf: (answer) => ({
            kind: answer.created ? 'created' : 'existing',
            topicId: answer.topicId,
            policy: factsOf(answer.policy),
          }),
        })
      }
      case 'alter':
        return this.send(broker, operation, timeoutMs, {
          message: alterTopic,
          request: { name, changes: policyOf(operation.changes) },
          outcomeOf: ({ policy }) => ({ kind: 'altered', policy: factsOf(policy) }),
        })
      case 'delete':
        return this.send(broker, operation, timeoutMs, {
          message: deleteTopic,
          request: { name },
          outcomeOf: () => ({ kind: 'deleted' }),
        })
      case 'describe':
        return this.send(broker, operation, timeoutMs, {
          message: describeTopics,
          request: { names: [name], brief: false },
          outcomeOf: ({ topics }) => {
            const first = topics[0]
            if (first === undefined)
              throw new EastGuardError('DECODE_FAILED', 'the response contains no topic')
            if ('error' in first) throw new EastGuardError(first.error, first.message)
            const { topicId, policy } = first.topic
            return { kind: 'described', topicId, policy: factsOf(policy) }
          },
        })
    }
  }

  private async send<Q, S>(
    broker: number,
    operation: Operation,
    timeoutMs: number,
    { message, request, outcomeOf }: Request<Q, S>,
  ): Promise<Outcome> {
    try {
      const connection = this.cluster.at(this.addressOf(broker))
      return outcomeOf(await connection.request(message, request, timeoutMs))
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      return failureOf(operation, error)
    }
  }

  private policy(): PolicyValues {
    return {
      segmentEntries: oneOf(this.rng, SEGMENT_ENTRIES),
      retentionMs: RETENTION_MS_MIN + this.rng.below(RETENTIONS),
    }
  }

  private alteration(): Operation {
    const { segmentEntries = 10, retentionMs = 0 } = this.policy()
    const both = this.rng.below(2) === 0
    return { kind: 'alter', changes: both ? { segmentEntries, retentionMs } : { retentionMs } }
  }

  private token(): string {
    return toHex(this.rng.bytes(TOKEN_BYTES))
  }

  private pause(ms: number): Promise<void> {
    return sleep(this.options.ports.clock, ms)
  }

  /** Reconnects after total metadata loss, which changes the cluster id. */
  private renew(): void {
    const { generation } = this.options.realm
    if (generation === this.generation) return
    this.generation = generation
    this.cluster.close()
    this.cluster = this.connect()
  }

  private addressOf(broker: number): Address {
    const { addressOf } = this.options
    return addressOf?.(broker) ?? { host: brokerHost(broker), port: CLIENT_PORT }
  }

  private connect(): Cluster {
    const { host, realm, ports, logIn } = this.options
    return new Cluster(ports, {
      logIn,
      seeds: realm.brokers.map((broker) => this.addressOf(broker)),
      clientName: host,
      connectTimeoutMs: 300,
      requestTimeoutMs: 2000,
      backoffMs: 5,
      backoffMaxMs: 100,
    })
  }
}

const UNKNOWN: Outcome = { kind: 'unknown' }

function failureOf(operation: Operation, error: EastGuardError): Outcome {
  const { code } = error
  if (code === 'UNKNOWN_TOPIC' && operation.kind !== 'create') return { kind: 'absent' }
  if (code === 'TOPIC_EXISTS') return { kind: 'taken' }
  if (code === 'INTERNAL' || code === 'DECODE_FAILED') throw error
  return REFUSALS.has(code) ? { kind: 'refused' } : exempt('unknown-outcome', UNKNOWN)
}

function policyOf({ segmentEntries, retentionMs }: PolicyValues): Partial<TopicPolicy> {
  return {
    ...(typeof segmentEntries === 'number' && { segmentEntries }),
    ...(typeof retentionMs === 'number' && { retentionMs }),
  }
}

function factsOf({ segmentEntries, retentionMs }: TopicPolicy): PolicyValues {
  return { segmentEntries, retentionMs }
}
