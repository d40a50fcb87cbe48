// A worker in its own process: main.js SEEDS GROUP TOPIC DEAD_LETTER_TOPIC
// Prints "VALUE EPOCH CRASHES" for each call that takes effect. It exits when its parent does.

import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { EastGuard, RetryAfter } from '../../../../src/index.ts'
import { inheritedLogin } from '../../../support/logins.ts'

const CALL_MS = 200

const [seeds = '', group = '', topic = '', deadLetterTopic = ''] = process.argv.slice(2)
const client = new EastGuard({ ...inheritedLogin().sdk, seeds: seeds.split(',') })
process.stdin
  .resume()
  .on('end', () => process.exit(1))
  .unref()
process.once('SIGTERM', () => void client.close())

const epochs = new Map<number, number>()
const consumer = client.consumer({
  group,
  topic,
  onAssigned: (partitions) => {
    for (const { partition, epoch } of partitions) epochs.set(partition, epoch)
  },
})
await consumer.run({
  concurrency: 16,
  nonBlockingRetries: true,
  rateLimit: { calls: 25, intervalMs: 500 },
  retry: { attempts: Infinity },
  deadLetterTopic,
  eachRecord: async ({ partition, offset, value }, { attempt, crashes, signal }) => {
    if (offset % 23 === 1 && attempt < 6) throw new Error('the provider is down')
    if (offset % 97 === 2 && attempt === 1)
      throw new RetryAfter(CALL_MS, { usesAttempt: true, pausesConsumer: true })
    writeSync(1, `${String(value)} ${epochs.get(partition)} ${crashes}\n`)
    // Like a request that has arrived and awaits its response, this repeats if the signal fires.
    await sleep(CALL_MS, undefined, { signal })
  },
})
