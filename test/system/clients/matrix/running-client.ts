// One program of the matrix, and the history that it prints.

import { createInterface } from 'node:readline'
import { loginAs } from '../../../support/deployment.ts'
import type { Harness, Program } from '../harness.ts'
import type { CommandLine } from '../install.ts'
import type { Cluster } from './clusters.ts'
import {
  type Answer,
  checkConsumer,
  checkProducer,
  checkTransactions,
  type Finding,
  type Harm,
  type Stored,
} from './history.ts'
import { PARTITIONS } from './programs/protocol.ts'
import { MODES, type Mode } from './table.ts'

/** With more than one, a client that pipelines has several batches of a partition in flight. */
const UNANSWERED_ROUNDS_MAX = { producer: 4, transactions: 1, consumer: 0 } as const
const ABORT_EVERY = 4

export class RunningClient {
  readonly role: (typeof MODES)[Mode]
  readonly topic: string
  readonly program: Program
  readonly findings: Finding[] = []
  /** How long each round took, without the time that it waited for earlier ones. */
  readonly roundsMs: number[] = []
  /** What is happening to the cluster. */
  step: string = 'the start'
  /** The last round that the producer was given. */
  round: number = 0
  /** The number acknowledged or read. */
  records: number = 0
  isStopped: boolean = false
  private unanswered = 0
  private busySinceMs = 0
  private joins = 0
  private readonly latest: number[] = PARTITIONS.map(() => 0)
  private readonly answers: Answer[] = []
  private readonly read: Stored[] = []

  constructor(
    harness: Harness,
    cluster: Cluster,
    name: string,
    command: CommandLine,
    mode: Mode,
    topic: string,
  ) {
    this.role = MODES[mode]
    this.topic = topic
    const login = Object.entries(loginAs(name).env).map((variable) => variable.join('='))
    this.program = harness.start(name, [
      'env',
      ...login,
      ...(cluster.variables ?? []),
      ...command,
      mode,
      cluster.bootstrap,
      topic,
      name,
    ])
    this.program.mayExit = true
    const { child } = this.program
    createInterface(child.stdout).on('line', (line) => this.parse(line))
    child.on('close', (code, signal) => {
      if (!this.isStopped) this.note('died', `exit ${code ?? signal}`)
      this.isStopped = true
    })
  }

  /** The round that has been acknowledged or read in every partition. */
  get progress(): number {
    return Math.min(...this.latest)
  }

  get isIdle(): boolean {
    return this.unanswered === 0
  }

  sendRound(): void {
    const limit = UNANSWERED_ROUNDS_MAX[this.role] * PARTITIONS.length
    if (this.isStopped || this.unanswered >= limit) return
    if (this.isIdle) this.busySinceMs = performance.now()
    this.round++
    this.unanswered += PARTITIONS.length
    const end = this.round % ABORT_EVERY === 0 ? 'abort' : 'commit'
    this.program.child.stdin.write(`${this.round} ${end}\n`)
  }

  /** Judges the history since the previous call. */
  check(log: readonly Stored[]): void {
    this.findings.push(
      ...(this.role === 'consumer'
        ? checkConsumer(this.read.splice(0), log)
        : checkProducer(this.answers.splice(0), log)),
      ...(this.role === 'transactions' ? checkTransactions(log) : []),
    )
  }

  note(harm: Harm, detail: string): void {
    this.findings.push({ harm, detail: `${this.step}: ${detail}` })
  }

  stop(): void {
    this.isStopped = true
    this.program.child.kill('SIGTERM')
  }

  private endRound(): void {
    const now = performance.now()
    this.roundsMs.push(now - this.busySinceMs)
    this.busySinceMs = now
  }

  private parse(line: string): void {
    const [word, ...fields] = line.split(' ')
    const [partition = 0, round = 0, offset = 0] = fields.map(Number)
    if (word === 'record') this.read.push({ partition, round, offset })
    if (word === 'acked' || word === 'aborted' || word === 'failed') {
      this.answers.push({ partition, round, outcome: word })
      if (--this.unanswered % PARTITIONS.length === 0) this.endRound()
    }
    if (word === 'record' || word === 'acked') {
      this.latest[partition] = Math.max(this.latest[partition] ?? 0, round)
      this.records++
    }
    if (word === 'failed' || word === 'error') this.note('errors', line)
    if (word === 'joined' && ++this.joins > 1 && this.records > 0) this.note('rejoins', line)
  }
}
