// The compact command: rolls a topic's segments, compacts them and waits.

import type { Command } from 'commander'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import type { CommandContext } from '../context.ts'
import { type Progress, showBytesCount } from '../output.ts'

export function addCompactCommand(program: Command, context: () => CommandContext): void {
  program
    .command('compact')
    .description('compact a topic now and wait until it is done')
    .argument('<topic>')
    .action((topic: string) => compact(context(), topic))
}

async function compact({ client, call, out }: CommandContext, topic: string): Promise<void> {
  let bar: Progress | undefined
  let total = 0
  const onProgress = ({ bytesRead, bytesTotal }: CompactionProgress): void => {
    if (bytesTotal === 0) return
    if (bytesTotal !== total) {
      total = bytesTotal
      bar?.stop()
      bar = out.progress(total, 'bytes')
    }
    bar?.update(bytesRead, `compacting ${topic}`)
  }
  const { phase, sealedBytes } = await client
    .admin()
    .compactTopic(topic, { ...call, onProgress })
    .finally(() => bar?.stop())
  const deferred = phase === 'deferred'
  if (out.json) return await out.document({ topic, sealed_bytes: sealedBytes, deferred })
  await out.line(
    `compacted topic ${topic}: its sealed segments hold ${showBytesCount(sealedBytes)}`,
  )
  if (deferred) out.note('records newer than min_compaction_lag_ms were left as they are')
}
