// The publish command: writes one record given on the command line.

import { type Command, Option } from 'commander'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS, type Acks } from '../../model/topic/policy.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import type { Header } from '../input/types.ts'
import { PUBLISH_TIMEOUT_MS } from '../timings.ts'
import { producerAcks } from './acks.ts'
import { headerOption, wholeNumber } from './arguments.ts'

interface PublishOptions {
  readonly partition?: number
  readonly header?: readonly Header[]
  readonly id?: string
  readonly acks?: Acks
  readonly tombstone?: true
}

export function addPublishCommand(program: Command, context: () => CommandContext): void {
  program
    .command('publish')
    .description('write one record and wait until it is stored')
    .argument('<topic>')
    .argument('<key>', "decides the partition; '' writes a record without a key")
    .argument('[message]')
    .option('--tombstone', 'write a null value, which deletes the key from a compacted topic')
    .option('--id <id>', "store one record per id within the topic's deduplication window")
    .option('-p, --partition <P>', 'write to this partition', wholeNumber(0))
    .addOption(headerOption())
    .addOption(new Option('--acks <acks>', "default: the topic's").choices(ACKS))
    .action(
      async (topic: string, key: string, message: string | undefined, options: PublishOptions) => {
        const value = message ?? null
        if (options.tombstone && (value !== null || key === ''))
          throw new UsageError('--tombstone needs a key and no message')
        if (!options.tombstone && value === null)
          throw new UsageError(
            "missing required argument 'message'; to delete the key, add --tombstone",
          )
        const acks = producerAcks(options.acks, options.id !== undefined)
        const { out, client, signal, call } = context()
        // Fail fast on an unreachable cluster or unknown topic; the producer would keep retrying.
        await client.admin().describeTopic(topic, call)
        await using producer = client.producer({
          lingerMs: 0,
          maxBatchBytes: BATCH_BYTES_MAX,
          deliveryTimeoutMs: PUBLISH_TIMEOUT_MS,
          ...acks,
        })
        const place = await producer.send(
          {
            topic,
            key: key === '' ? null : key,
            value,
            headers: options.header,
            partition: options.partition,
            deduplicationId: options.id,
          },
          { signal },
        )
        if (out.json) {
          const { partition, offset, timestamp, duplicate = false } = place
          await out.document({
            topic,
            partition,
            offset,
            timestamp_ms: timestamp,
            ...(options.id !== undefined && { duplicate }),
          })
        } else if (place.offset < 0) await out.line(`sent to partition ${place.partition}`)
        else
          await out.line(
            `${place.duplicate ? 'already ' : ''}stored in partition ${place.partition} at offset ${place.offset}`,
          )
      },
    )
}
