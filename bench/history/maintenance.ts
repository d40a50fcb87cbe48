// The row in which a lone broker scrubs, backs up, restores and compacts the history.

import {
  type Figure,
  type Histories,
  type History,
  runCli,
  saveProfiles,
  TOPIC,
  untilHeld,
} from './history.ts'
import { type Sample, sampled } from './meter.ts'

/** Each at its default rate limit. The records have no keys, so compaction rewrites them all. */
const PROCEDURES: Readonly<Record<string, (history: History) => Promise<void>>> = {
  scrub: (history) => runCli(history, 'scrub', TOPIC),
  backup: (history) => runCli(history, 'backup'),
  async restore(history) {
    await runCli(history, 'restore', '--topic', TOPIC, '--as', 'restored')
    // The broker downloads the segments after the command has ended.
    await using client = history.cluster.connect()
    await untilHeld(client.admin(), 'restored', history.records)
  },
  async compaction(history) {
    await runCli(history, 'alter-topic', TOPIC, '--config', 'cleanup_policy=compact')
    await runCli(history, 'compact', TOPIC)
  },
}

export async function maintenance(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(1)
  const figures: Figure[] = []
  await saveProfiles(history, 'before-maintenance')
  for (const [name, procedure] of Object.entries(PROCEDURES)) {
    const samples = await sampled(history.cluster, () => procedure(history))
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
