// The row in which a lone broker scrubs, backs up, restores and compacts the history.

import { type Figure, type Histories, runCli, saveProfiles, TOPIC } from './history.ts'
import { type Sample, sampled } from './meter.ts'

/** Each at its default rate limit. The records have no keys, so compaction rewrites them all. */
const PROCEDURES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  scrub: [['scrub', TOPIC]],
  backup: [['backup']],
  restore: [['restore', '--topic', TOPIC, '--as', 'restored']],
  compaction: [
    ['alter-topic', TOPIC, '--config', 'cleanup_policy=compact'],
    ['compact', TOPIC],
  ],
}

export async function maintenance(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(1)
  const figures: Figure[] = []
  await saveProfiles(history, 'before-maintenance')
  for (const [name, commands] of Object.entries(PROCEDURES)) {
    const samples = await sampled(history.cluster, async () => {
      for (const words of commands) await runCli(history, ...words)
    })
    await saveProfiles(history, name)
    const { seconds, cpuSeconds } = samples.at(-1) as Sample
    figures.push(
      { case: name, unit: 'MB/s', value: history.bytes / 1e6 / seconds },
      { case: `CPU of the ${name}`, unit: 's/GB', value: cpuSeconds / (history.bytes / 1e9) },
    )
  }
  await histories.close()
  return figures
}
