// One interface to the producer and the group consumer of each client. The Python and Go programs
// imitate kcat:
//
//   produce BROKERS TOPIC               sends each "key:value" line; exits with 0 if all were stored
//   consume BROKERS TOPIC GROUP RESET   prints "partition offset key value" for each record

import assert from 'node:assert/strict'
import type { Harness, Program, Row } from './harness.ts'
import { type CommandLine, go, java, kcat, python } from './install.ts'

export const TOPIC = 'events'
const KEYS = 32
const RECORDS_PER_TICK = 10
const TICK_MS = 500

type Reset = 'none' | 'earliest'

export interface Driver {
  readonly name: string
  install(): unknown
  /**
   * Sends the values `id.0`, `id.1` and so on with idempotence. The returned function stops the
   * producer, checks that no send failed and resolves with the number of records.
   */
  produce(harness: Harness, id: number): () => Promise<number>
  consume(harness: Harness, group: string, reset: Reset): { program: Program; rows(): Row[] }
}

function lineDriver(
  name: string,
  command: (...args: string[]) => CommandLine,
  produce: (brokers: string) => string = (brokers) => `produce ${brokers} ${TOPIC}`,
  consume: (brokers: string, group: string, reset: Reset) => string = (brokers, group, reset) =>
    `consume ${brokers} ${TOPIC} ${group} ${reset}`,
): Driver {
  return {
    name,
    install: command,
    produce(harness, id) {
      const program = harness.start(
        `${name} producer`,
        command(...produce(harness.brokers).split(' ')),
      )
      let sent = 0
      const timer = setInterval(() => {
        for (let i = 0; i < RECORDS_PER_TICK; i++, sent++)
          program.child.stdin.write(`${sent % KEYS}:${id}.${sent}\n`)
      }, TICK_MS)
      harness.cleanups.push(() => clearInterval(timer))
      return async () => {
        clearInterval(timer)
        await harness.stop(program)
        return sent
      }
    },
    consume(harness, group, reset) {
      const program = harness.start(
        `${name} consumer`,
        command(...consume(harness.brokers, group, reset).split(' ')),
      )
      return { program, rows: () => program.lines.map(parseRow) }
    },
  }
}

export function parseRow(line: string): Row {
  const [partition, offset, key = '', value = ''] = line.split(/\s/)
  return { partition: Number(partition), offset: Number(offset), key, value }
}

/** The JSON lines of one kind that a verifiable producer or consumer has printed. */
function events({ lines }: Program, name: string): string[] {
  return lines.filter((line) => line.includes(`"name":"${name}"`))
}

const JAVA: Driver = {
  name: 'java',
  install: java,
  produce(harness, id) {
    // The tool turns retries off, and idempotence with them.
    const config = harness.properties('producer', {
      'enable.idempotence': true,
      retries: 2 ** 31 - 1,
      'compression.type': 'lz4',
      'linger.ms': TICK_MS,
    })
    const flags = `--topic ${TOPIC} --throughput 20 --repeating-keys ${KEYS} --value-prefix ${id}`
    const program = harness.start(
      'java producer',
      harness.toolCommand('verifiable-producer', flags, '--producer.config', config),
    )
    return async () => {
      await harness.stop(program, 'SIGTERM')
      // The tool's shutdown can close the producer just before one more send.
      const errors = events(program, 'producer_send_error').filter(
        (line) => !/producer (has been )?closed/i.test(line),
      )
      assert.deepEqual(errors, [])
      return events(program, 'producer_send_success').length
    }
  },
  consume(harness, group, reset) {
    const flags = `--topic ${TOPIC} --group-id ${group} --reset-policy ${reset} --verbose --enable-autocommit`
    const program = harness.start(
      'java consumer',
      harness.toolCommand('verifiable-consumer', flags),
    )
    const rows = (): Row[] =>
      events(program, 'record_data').map((line) => {
        const { partition, offset, key, value } = JSON.parse(line) as Row
        return { partition, offset, key, value }
      })
    return { program, rows }
  },
}

export const KAFKA_GO: Pick<Driver, 'name' | 'install' | 'consume'> = lineDriver(
  'kafka-go',
  go,
  undefined,
  (brokers, group) => `consume-kafka-go ${brokers} ${TOPIC} ${group}`,
)

export const DRIVERS: readonly Driver[] = [
  // -E keeps kcat running when a broker connection fails.
  lineDriver(
    'kcat',
    kcat,
    (brokers) => `-b ${brokers} -E -P -t ${TOPIC} -K: -z gzip -X enable.idempotence=true`,
    (brokers, group, reset) =>
      `-b ${brokers} -E -u -f %p\t%o\t%k\t%s\n -X auto.offset.reset=${reset === 'none' ? 'error' : reset} -G ${group} ${TOPIC}`,
  ),
  lineDriver('python', python),
  lineDriver('go', go),
  JAVA,
]
