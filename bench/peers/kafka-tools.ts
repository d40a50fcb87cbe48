// Load from Kafka's own tools: the classes behind kafka-producer-perf-test.sh and
// kafka-consumer-perf-test.sh, with the clients' default settings. Each run is a new JVM.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { stolenSeconds } from '../process.ts'
import { peerPath } from './install.ts'
import type { Figures } from './types.ts'

/** As in kafka-run-class.sh and the tools' scripts. */
const JVM = ['-Xmx512M', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:MaxInlineLevel=15']
const WINDOW_SECONDS = 5
const COLD_WINDOWS = 3
/** The rate is level once its mean over a span is at most this multiple of that over the span before. */
const LEVEL_GROWTH = 1.05
const WINDOWS_MAX = 120
const REPORT = /^(\d+) (?:steady state )?records sent, ([\d.]+) records\/sec/
const PERCENTILES = /(\d+) ms 50th, \d+ ms 95th, (\d+) ms 99th/

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}

function isLevel(rates: readonly number[], span: number): boolean {
  if (rates.length < 2 * span) return false
  const before = rates.slice(-2 * span, -span)
  return mean(rates.slice(-span)) <= LEVEL_GROWTH * mean(before)
}

export class KafkaTools {
  private readonly brokers: string

  constructor(brokers: string) {
    this.brokers = brokers
  }

  /** Writes as fast as possible until the rate is level. `records` is a lower bound. */
  async produce(
    topic: string,
    valueBytes: number,
    spanSeconds: number,
  ): Promise<Figures & { records: number }> {
    const span = Math.ceil(spanSeconds / WINDOW_SECONDS)
    const rates: number[] = []
    let records = 0
    const stolenBefore = stolenSeconds()
    for await (const line of this.producer(topic, valueBytes, 2 ** 31 - 1, -1)) {
      const [, sent, rate] = REPORT.exec(line) ?? []
      if (rate === undefined) continue
      records += Number(sent)
      rates.push(Number(rate))
      process.stderr.write(`${topic}, ${rates.length * WINDOW_SECONDS} s: ${rate} records/s\n`)
      if (isLevel(rates, span) || rates.length === WINDOWS_MAX) break
    }
    if (!isLevel(rates, span)) throw new Error('the rate did not become level')
    const seconds = rates.length * WINDOW_SECONDS
    return {
      'records/s': mean(rates.slice(-span)),
      [`records/s, first ${COLD_WINDOWS * WINDOW_SECONDS} s`]: mean(rates.slice(0, COLD_WINDOWS)),
      's until level': seconds,
      'cores stolen': (stolenSeconds() - stolenBefore) / seconds,
      records,
    }
  }

  /** The first `seconds` warm the client up, and as many are measured. */
  async latency(
    topic: string,
    bytes: number,
    perSecond: number,
    seconds: number,
  ): Promise<Figures> {
    const count = Math.ceil(perSecond * seconds)
    const warmup = ['--warmup-records', String(count)]
    let last = ''
    for await (const line of this.producer(topic, bytes, 2 * count, perSecond, warmup)) last = line
    const [, p50, p99] = PERCENTILES.exec(last) ?? []
    if (!last.includes('steady state') || p99 === undefined) throw new Error(`unexpected: ${last}`)
    return { 'ms p50': Number(p50), 'ms p99': Number(p99) }
  }

  /** Reads from the start as a new group. The time to join is left out. */
  async consume(topic: string, count: number): Promise<Figures> {
    const args = ['--topic', topic, '--num-records', String(count)]
    const rows: string[][] = []
    for await (const line of this.run('ConsumerPerformance', args)) rows.push(line.split(', '))
    const [names = [], values = []] = rows.slice(-2)
    const column = (name: string): number => Number(values[names.indexOf(name)])
    if (!(column('data.consumed.in.nMsg') >= count)) throw new Error(`unexpected: ${rows.join()}`)
    return { 'records/s': column('fetch.nMsg.sec') }
  }

  private producer(
    topic: string,
    valueBytes: number,
    count: number,
    perSecond: number,
    more: readonly string[] = [],
  ): AsyncIterable<string> {
    const options = {
      '--topic': topic,
      '--record-size': valueBytes,
      '--num-records': count,
      '--throughput': perSecond,
      '--reporting-interval': WINDOW_SECONDS * 1000,
    }
    return this.run('ProducerPerformance', [...Object.entries(options).flat().map(String), ...more])
  }

  /** The tool's output. Leaving the loop ends the tool. */
  private async *run(tool: string, args: readonly string[]): AsyncIterable<string> {
    const classes = ['-cp', peerPath('kafka-tools', 'lib', '*'), `org.apache.kafka.tools.${tool}`]
    const words = [...JVM, ...classes, '--bootstrap-server', this.brokers, ...args]
    const child = spawn('java', words, { stdio: ['ignore', 'pipe', 'pipe'] })
    const closed = once(child, 'close')
    const kill = (): boolean => child.kill('SIGKILL')
    const errors = errorsOf(child)
    process.on('exit', kill)
    try {
      for await (const line of createInterface(child.stdout)) {
        // The producer prints a failed send, and goes on.
        if (errors() !== '') break
        yield line
      }
      if (errors() === '') await closed
      if (child.exitCode !== 0 || errors() !== '') throw new Error(`${tool} failed: ${errors()}`)
    } finally {
      kill()
      process.off('exit', kill)
      await closed
    }
  }
}

/** Standard error, without the notices that there is no logging backend. */
function errorsOf(child: ChildProcess): () => string {
  let text = ''
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    text = (text + chunk).slice(0, 4096)
  })
  return () => text.replaceAll(/^SLF4J.*\n?/gm, '')
}
