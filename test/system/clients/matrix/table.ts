// The supported clients and their modes. The tables in docs/reference/kafka-clients.md are made from this.

import { fileURLToPath } from 'node:url'
import {
  type CommandLine,
  go,
  javaConsumer,
  kcat,
  nodeWithConfluent,
  nodeWithPlatformatic2,
  python,
  pythonProgram,
} from '../install.ts'
import type { Harm } from './history.ts'

export const MODES = {
  plain: 'producer',
  idempotent: 'producer',
  '10ms-acks-0': 'producer',
  '10ms-acks-all': 'producer',
  transactional: 'transactions',
  'unflushed-abort': 'transactions',
  group: 'consumer',
  'consumer-protocol': 'consumer',
  'safe-producer': 'producer',
  'safe-transactions': 'transactions',
  'safe-consumer': 'consumer',
} as const

export type Mode = keyof typeof MODES

/** The manual's recipes, and all that a fault may do to them, whatever happens on Kafka. */
export const RECIPES: Readonly<Partial<Record<Mode, readonly Harm[]>>> = {
  'safe-producer': [],
  'safe-transactions': ['errors'],
  'safe-consumer': ['repeated'],
}

export type Fault = 'restart' | 'kill'

type Harms = Readonly<Partial<Record<Fault, readonly Harm[]>>>

interface Results {
  /**
   * What the row has suffered from each fault on Apache Kafka. That depends on timing, so one run
   * shows only a part. Add nothing that a run on Kafka has not shown.
   */
  readonly kafka?: Harms
  /** The same for EastGuard. Each harm must be listed for Kafka too. */
  readonly eastguard?: Harms
}

interface Client {
  readonly id: string
  readonly title: string
  /** Installs the client, if necessary. */
  command(): CommandLine
  /** By design, it fails a topic whose id has changed, until the program purges that topic. */
  readonly refusesRecreatedTopics?: true
  /** Its consumer never resets a position beyond the end of the log, on Kafka either. */
  readonly waitsBeyondLogEnd?: true
  readonly modes: Readonly<Partial<Record<Mode, Results>>>
}

export interface Row extends Results {
  readonly name: string
  readonly client: Client
  readonly mode: Mode
}

export function program(name: string): string {
  return fileURLToPath(new URL(`programs/${name}.js`, import.meta.url))
}

const CLIENTS: readonly Client[] = [
  {
    id: 'kafkajs',
    title: 'kafkajs 2.2.4',
    command: () => [process.execPath, program('kafkajs')],
    modes: {
      plain: {
        kafka: { restart: ['missing', 'repeated'], kill: ['missing', 'repeated', 'errors'] },
        eastguard: { kill: ['missing', 'repeated'] },
      },
      idempotent: {
        kafka: { restart: ['missing', 'repeated'], kill: ['missing', 'errors'] },
        eastguard: { kill: ['missing'] },
      },
      transactional: {
        kafka: {
          restart: ['missing', 'partial', 'repeated', 'errors', 'died'],
          kill: ['missing', 'partial', 'repeated', 'errors', 'died'],
        },
        // It loses a part of a send if it first tries a broker that has stopped, as when starved of CPU.
        eastguard: {
          restart: ['missing', 'partial', 'errors'],
          kill: ['missing', 'partial', 'repeated', 'errors'],
        },
      },
      group: {
        kafka: { restart: ['repeated', 'rejoins'], kill: ['repeated', 'rejoins'] },
        eastguard: { restart: ['rejoins'], kill: ['rejoins'] },
      },
      'safe-producer': {},
      'safe-transactions': {},
    },
  },
  {
    id: 'platformatic1',
    title: '@platformatic/kafka 1.35.0',
    command: () => [process.execPath, program('platformatic')],
    modes: {
      plain: {
        // After a kill on Kafka, it repeats with broker.session.timeout.ms=1500.
        kafka: {
          restart: ['missing', 'repeated', 'errors'],
          kill: ['missing', 'repeated', 'errors'],
        },
        eastguard: { restart: ['repeated'], kill: ['repeated', 'errors'] },
      },
      idempotent: {},
      transactional: {
        kafka: { restart: ['errors', 'stalled'], kill: ['errors', 'died', 'stalled'] },
        eastguard: { restart: ['errors'], kill: ['errors', 'died'] },
      },
      group: {
        kafka: { restart: ['died'], kill: ['died'] },
        eastguard: { restart: ['died'], kill: ['died'] },
      },
      'consumer-protocol': {
        kafka: { restart: ['died'], kill: ['died'] },
        eastguard: { restart: ['died'], kill: ['died'] },
      },
      'safe-producer': {},
      'safe-transactions': {},
      'safe-consumer': {},
    },
  },
  {
    id: 'platformatic2',
    title: '@platformatic/kafka 2.15.0',
    command: () => nodeWithPlatformatic2(program('platformatic')),
    modes: {
      plain: {
        kafka: { restart: ['repeated', 'errors'], kill: ['repeated', 'errors'] },
        eastguard: { kill: ['repeated', 'errors'] },
      },
      idempotent: {
        kafka: { restart: ['stalled'], kill: ['stalled'] },
      },
      transactional: {
        kafka: { restart: ['errors', 'died'], kill: ['errors', 'died'] },
        eastguard: { kill: ['errors', 'died'] },
      },
      group: {
        kafka: { restart: ['repeated', 'died'], kill: ['died'] },
        eastguard: { kill: ['died'] },
      },
      'consumer-protocol': {
        kafka: { restart: ['repeated', 'died'], kill: ['died'] },
        eastguard: { kill: ['died'] },
      },
      'safe-producer': {},
      'safe-transactions': {},
      'safe-consumer': {},
    },
  },
  {
    id: 'confluent-js',
    title: '@confluentinc/kafka-javascript 1.11.1',
    command: () => nodeWithConfluent(program('confluent')),
    modes: {
      plain: {
        kafka: { kill: ['repeated'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {},
      // It gives a commit 5 s, and cannot abort once that has passed.
      transactional: {
        kafka: { kill: ['errors', 'died'] },
        eastguard: { kill: ['errors', 'died'] },
      },
      group: {},
      'consumer-protocol': {},
    },
  },
  {
    id: 'kcat',
    title: 'kcat 1.7.1 with librdkafka 2.0.2',
    command() {
      kcat()
      return [process.execPath, program('kcat')]
    },
    // It exits once it has lost every broker in turn without needing any of them again, which takes
    // a last broker that leads all its partitions. On Kafka, the replicas 1:3:2,2:3:1,3:1:2 give that.
    modes: {
      plain: {
        kafka: { kill: ['repeated', 'died'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {
        kafka: { kill: ['died'] },
        eastguard: { kill: ['died'] },
      },
      transactional: {
        kafka: { restart: ['errors'], kill: ['errors'] },
        eastguard: { restart: ['errors'], kill: ['errors'] },
      },
      group: {
        kafka: { kill: ['died'] },
        eastguard: { kill: ['died'] },
      },
    },
  },
  {
    id: 'python',
    title: 'confluent-kafka for Python 2.16.2',
    command: () => python('matrix'),
    modes: {
      plain: {
        kafka: { kill: ['repeated'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {},
      transactional: {},
      // After the "skipped sequence numbers" that Kafka causes too, librdkafka sends nothing for a minute.
      'unflushed-abort': {
        kafka: { restart: ['errors', 'stalled'], kill: ['errors', 'stalled'] },
        eastguard: { restart: ['errors'], kill: ['errors', 'stalled'] },
      },
      group: {},
      'consumer-protocol': {},
    },
  },
  {
    id: 'go',
    title: 'franz-go 1.22.4',
    command: () => go('matrix'),
    refusesRecreatedTopics: true,
    modes: {
      plain: {
        kafka: { restart: ['repeated'], kill: ['repeated'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {},
      transactional: {},
      group: {
        kafka: { kill: ['errors', 'rejoins'] },
      },
      'consumer-protocol': {},
    },
  },
  {
    id: 'sarama',
    title: 'sarama 1.62.0',
    command: () => go('matrix-sarama'),
    modes: {
      plain: {
        // On Kafka it repeats with broker.session.timeout.ms=1500 and, like aiokafka, with acks=all.
        kafka: { restart: ['missing', 'errors'], kill: ['missing', 'repeated', 'errors'] },
        eastguard: { kill: ['repeated', 'errors'] },
      },
      idempotent: {
        kafka: { restart: ['errors'], kill: ['errors'] },
        eastguard: { kill: ['errors'] },
      },
      transactional: {
        kafka: { restart: ['errors'], kill: ['errors', 'died'] },
        eastguard: { kill: ['errors'] },
      },
      group: {
        kafka: { kill: ['repeated', 'errors', 'rejoins'] },
        eastguard: { kill: ['repeated', 'errors', 'rejoins'] },
      },
    },
  },
  {
    id: 'kafka-go',
    title: 'kafka-go 0.4.51',
    command: () => go('matrix-kafka-go'),
    waitsBeyondLogEnd: true,
    modes: {
      plain: {
        kafka: { restart: ['missing'], kill: ['missing', 'errors'] },
        eastguard: { restart: ['missing'], kill: ['missing', 'errors'] },
      },
      '10ms-acks-0': {
        kafka: { restart: ['missing'], kill: ['missing', 'reordered', 'errors'] },
        eastguard: { restart: ['missing'], kill: ['missing', 'reordered', 'errors'] },
      },
      '10ms-acks-all': {
        kafka: { restart: ['repeated'], kill: ['repeated', 'errors'] },
        eastguard: { restart: ['repeated'], kill: ['repeated', 'errors'] },
      },
      group: {
        kafka: {
          restart: ['repeated', 'errors', 'rejoins'],
          kill: ['repeated', 'errors', 'rejoins'],
        },
        eastguard: {
          restart: ['repeated', 'errors', 'rejoins'],
          kill: ['repeated', 'errors', 'rejoins'],
        },
      },
    },
  },
  {
    id: 'kafka-python',
    title: 'kafka-python 3.0.13',
    command: () => pythonProgram('matrix_kafka_python.py'),
    modes: {
      plain: {
        kafka: { restart: ['reordered', 'repeated'], kill: ['reordered', 'repeated'] },
        eastguard: { kill: ['reordered', 'repeated'] },
      },
      idempotent: {},
      transactional: {
        kafka: { kill: ['missing', 'stalled'] },
        eastguard: { kill: ['missing', 'stalled'] },
      },
      group: {},
    },
  },
  {
    id: 'aiokafka',
    title: 'aiokafka 0.15.0',
    command: () => pythonProgram('matrix_aiokafka.py'),
    modes: {
      plain: {
        // On Kafka it loses records with its default of acks=1, and repeats them with acks=all.
        // EastGuard replicates a batch while it syncs it, so acks=1 can repeat too.
        kafka: { restart: ['missing'], kill: ['missing', 'repeated'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {},
      transactional: {},
      group: {},
    },
  },
  {
    id: 'java',
    title: 'Java 4.4.0',
    command: () => javaConsumer('Matrix'),
    modes: {
      plain: {
        kafka: { kill: ['reordered', 'repeated'] },
        eastguard: { kill: ['repeated'] },
      },
      idempotent: {},
      transactional: {},
      group: {},
      'consumer-protocol': {},
    },
  },
]

export const ROWS: readonly Row[] = CLIENTS.flatMap((client) =>
  Object.entries(client.modes).map(([mode, results]) => ({
    name: `${client.id}.${mode}`,
    client,
    mode: mode as Mode,
    ...results,
  })),
)
