// A group member in its own process: main.js consume|pipeline SEEDS GROUP TOPIC [OUTPUT]
// Prints "PARTITION OFFSET EPOCH" for each record. It exits when its standard input closes.

import { EastGuard, stringSerde } from '../../../../src/index.ts'

const [mode, seeds = '', group = '', topic = '', output = ''] = process.argv.slice(2)
const client = new EastGuard({ seeds: seeds.split(',') })
process.stdin.resume().on('end', () => process.exit(1))

/** Resolves once the line is in the pipe, where it survives a kill. */
function report(...fields: readonly (string | number | undefined)[]): Promise<unknown> {
  return new Promise((resolve) => process.stdout.write(`${fields.join(' ')}\n`, resolve))
}

if (mode === 'pipeline') {
  await client
    .pipeline({
      input: { group, topic, valueDeserializer: stringSerde() },
      output: { topic: output },
      transform: async ({ partition, offset, value }) => {
        await report(partition, offset, 0)
        return ['debit', 'credit'].map((side) => ({
          key: `${side} ${Number(value) % 31}`,
          value: `${side} ${value} ${partition}`,
        }))
      },
    })
    .run()
} else {
  const epochs = new Map<number, number>()
  const consumer = client.consumer({
    group,
    topic,
    onAssigned: (partitions) => {
      for (const { partition, epoch } of partitions) epochs.set(partition, epoch)
    },
  })
  await consumer.run({
    concurrency: 8,
    eachRecord: ({ partition, offset }) => report(partition, offset, epochs.get(partition)),
  })
}
