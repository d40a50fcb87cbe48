import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { Connections } from '../differential/connection.ts'
import { Harness } from '../harness.ts'
import { createTopics } from './clusters.ts'

const PROGRAM = fileURLToPath(new URL('programs/kafkajs-stop.js', import.meta.url))

test("a kafkajs consumer that follows the recipe stops just after a broker's crash", () =>
  Harness.run(async (harness) => {
    const { cluster } = await harness.startCluster({ brokers: 3 })
    await createTopics(harness, ['orders'])
    const words = [PROGRAM, harness.brokers, 'orders', 'billing']
    const program = harness.start('kafkajs', [process.execPath, ...words])
    await harness.until('the consumer fetches', () => program.lines.includes('fetching'))

    // The loss of its coordinator makes a consumer rejoin, which does not have this fault.
    const connections = new Connections(cluster.kafkaBrokers[0] as string, undefined)
    const coordinator = await connections.call(FIND_COORDINATOR, 1, { key: 'billing' })
    connections.close()
    const other = cluster.kafkaBrokers.findIndex((at) => !at.endsWith(`:${coordinator?.port}`))
    program.mayExit = true
    await cluster.brokers[other]?.kill()

    await harness.until('the program exits', () => program.exit !== undefined)
    assert.deepEqual([program.exit, program.lines], [0, ['fetching', 'disconnected']])
  }))
