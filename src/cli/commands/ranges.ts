// The split-range and merge-ranges commands.

import type { Command } from 'commander'
import type { RangeView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { wholeNumber } from './arguments.ts'

export function addRangeCommands(program: Command, context: () => CommandContext): void {
  program
    .command('split-range')
    .description('split a range in two, so that two brokers share its writes')
    .argument('<topic>')
    .argument('<range>', 'its number in describe-topic', wholeNumber(0))
    .option('--at <partition>', 'first partition of the second range (the middle)', wholeNumber(1))
    .action(async (topic: string, range: number, options: { readonly at?: number }) => {
      const { out, client, call } = context()
      await warnIfReplaced(context(), topic, range)
      const children = await client.admin().splitRange(topic, range, { ...call, ...options })
      await print(out, topic, [range], children)
    })
  program
    .command('merge-ranges')
    .description('merge two neighbouring ranges')
    .argument('<topic>')
    .argument('<range>', 'its number in describe-topic', wholeNumber(0))
    .argument('<neighbour>', 'the range before or after it', wholeNumber(0))
    .action(async (topic: string, left: number, right: number) => {
      const { out, client, call } = context()
      await warnIfReplaced(context(), topic, left)
      const child = await client.admin().mergeRanges(topic, left, right, call)
      await print(out, topic, [left, right], [child])
    })
}

/** The broker answers a repeated request with its earlier result, which would look like a new one. */
async function warnIfReplaced(
  { out, client, call }: CommandContext,
  topic: string,
  number: number,
): Promise<void> {
  const view = await client.admin().describeTopic(topic, call)
  if (view.ranges.some(({ range, state }) => range === number && state === 'sealed'))
    out.warn(`range ${number} was split or merged earlier, so nothing changes now`)
}

async function print(
  out: CommandContext['out'],
  topic: string,
  parents: readonly number[],
  children: readonly RangeView[],
): Promise<void> {
  if (out.json) {
    const ranges = children.map(({ range, firstPartition, endPartition }) => {
      return { range, first_partition: firstPartition, end_partition: endPartition }
    })
    return await out.document({ topic, parents: [...parents], ranges })
  }
  const what = parents.length === 1 ? 'split range' : 'merged ranges'
  await out.line(`${what} ${parents.join(' and ')} of ${topic} into`)
  for (const { range, state, firstPartition, endPartition } of children) {
    const note = state === 'active' ? '' : ' (split or merged again since)'
    await out.line(`  range ${range}: partitions ${firstPartition}-${endPartition - 1}${note}`)
  }
}
