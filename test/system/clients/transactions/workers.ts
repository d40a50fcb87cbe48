// The programs that copy a topic in transactions. Each takes the arguments
//
//   BROKERS INPUT OUTPUT GROUP
//
// and writes one record for each input, with the same key. Their transactions time out later than
// the test does, so a time-out cannot stand in for fencing.

import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Mode } from '../consumer-protocol/members.ts'
import type { Harness, Program } from '../harness.ts'
import { type CommandLine, flink, go, java, python } from '../install.ts'

export const INPUT = 'input'
export const OUTPUT = 'output'
export const GROUP = 'copier'

export interface Worker {
  readonly part: string
  readonly name: string
  install(): unknown
  /** Called for each start. */
  command(harness: Harness): CommandLine
  /** Its output is "VALUE:N" for the key's Nth input. The others write "VALUE:copied". */
  readonly counts?: true
  readonly usesConsumerProtocol?: boolean
  /** A topic that must end up with the same records as the output. */
  readonly changelog?: string
  /** The input values whose output the next start must commit, if the program dies now. */
  checkpointed?(harness: Harness, program: Program): ReadonlySet<string>
}

function common({ brokers }: Harness): string[] {
  return [brokers, INPUT, OUTPUT, GROUP]
}

/** A JVM that is killed leaves its temporary files behind. */
function temporaryFiles({ dir }: Harness): string {
  return `-Djava.io.tmpdir=${dir}`
}

function checkpointsDir({ dir }: Harness): string {
  const path = join(dir, 'checkpoints')
  if (!existsSync(path)) mkdirSync(path)
  return path
}

/** Flink completes a checkpoint by writing JOB/chk-ID/_metadata. */
function latestCheckpoint(harness: Harness): { id: number; path: string } | undefined {
  const root = checkpointsDir(harness)
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((file) => basename(file) === '_metadata')
    .map((file) => join(root, dirname(file)))
    .map((path) => ({ id: Number(basename(path).slice('chk-'.length)), path }))
    .sort((a, b) => b.id - a.id)[0]
}

function flinkWorker(naming: 'INCREMENTING' | 'POOLING'): Worker {
  return {
    part: 'flink-transactions',
    name: `Flink with ${naming} transactional ids`,
    install: flink,
    command: (harness) =>
      flink(
        temporaryFiles(harness),
        'CountingJob',
        ...common(harness),
        naming,
        checkpointsDir(harness),
        latestCheckpoint(harness)?.path ?? '',
      ),
    counts: true,
    checkpointed(harness, { lines }) {
      const latest = latestCheckpoint(harness)?.id ?? 0
      return new Set(
        lines
          .map((line) => line.split(' '))
          .flatMap(([id, ...values]) => (Number(id) <= latest ? values : [])),
      )
    },
  }
}

function loopWorker(language: 'python' | 'go', name: string, mode: Mode): Worker {
  const program = { python, go }[language]
  return {
    part: `${language}-transactions`,
    name: mode === 'consumer' ? `${name} with the consumer protocol` : name,
    install: program,
    command: (harness) => program('copy', ...common(harness), mode),
    usesConsumerProtocol: mode === 'consumer',
  }
}

export const WORKERS: readonly Worker[] = [
  loopWorker('python', 'librdkafka', 'eager'),
  loopWorker('python', 'librdkafka', 'consumer'),
  loopWorker('go', 'franz-go', 'cooperative'),
  loopWorker('go', 'franz-go', 'consumer'),
  {
    part: 'streams-transactions',
    name: 'Kafka Streams with exactly_once_v2',
    install: java,
    command: (harness) =>
      java(temporaryFiles(harness), 'KeyCount', ...common(harness), join(harness.dir, 'state')),
    counts: true,
    changelog: `${GROUP}-counts-changelog`,
  },
  flinkWorker('INCREMENTING'),
  flinkWorker('POOLING'),
]
