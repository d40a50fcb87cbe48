// Measures the brokers' use of resources.

import { readdirSync, readlinkSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { metricsOf } from '../../support/broker-process.ts'
import { CA } from '../../support/deployment.ts'
import type { LocalBroker, LocalCluster } from '../../support/local-cluster.ts'
import { pause } from '../../support/time.ts'

const SAMPLE_MS = 5000

/** Sums each broker's lowest values in a period, because garbage and expired segments come and go. */
export async function lowestUsage(
  cluster: LocalCluster,
  storeUrl: string,
  periodMs: number,
): Promise<Map<string, number>> {
  await using client = cluster.connect()
  const { brokers } = cluster
  const lowest = new Map<string, number[]>()
  for (const endMs = Date.now() + periodMs; Date.now() < endMs; await pause(SAMPLE_MS)) {
    const open = brokers.map(openFiles)
    const sample = {
      'heap bytes': await Promise.all(brokers.map(heapBytes)),
      'open files': open.map(({ all }) => all),
      'open files other than segments': open.map(({ others }) => others),
      'disk bytes': brokers.map(({ dataDir }) => bytesBelow(dataDir)),
      // The logs' files have a fixed size, which would hide the growth of these.
      'segment bytes': brokers.map(({ dataDir }) => bytesBelow(join(dataDir, 'topics'))),
      'backup bytes': [bytesBelow(fileURLToPath(storeUrl))],
      'segments in the metadata': [(await client.admin().describeCluster()).segments],
    }
    for (const [name, values] of Object.entries(sample))
      lowest.set(
        name,
        values.map((value, i) => Math.min(value, lowest.get(name)?.[i] ?? value)),
      )
  }
  return new Map(Array.from(lowest, ([name, values]) => [name, values.reduce((a, b) => a + b)]))
}

/** A file that is deleted, or is open for a second time, counts among the others. */
function openFiles({ process }: LocalBroker): { all: number; others: number } {
  const dir = `/proc/${process?.child.pid}/fd`
  const paths = readdirSync(dir).flatMap((fd) => targetOf(join(dir, fd)) ?? [])
  const ofSegments = new Set(paths.filter((path) => /\/topics\/.*\.(log|index)$/.test(path))).size
  return { all: paths.length, others: paths.length - ofSegments }
}

/** Undefined if the descriptor was closed after it was listed. */
function targetOf(link: string): string | undefined {
  try {
    return readlinkSync(link)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

async function heapBytes({ place, httpPort }: LocalBroker): Promise<number> {
  return Number(
    /^nodejs_heap_size_used_bytes\S* (\S+)/m.exec(await metricsOf(place.host, httpPort, CA))?.[1],
  )
}

/** Files and directories may be deleted during the walk. */
function bytesBelow(path: string): number {
  try {
    const stats = statSync(path)
    if (!stats.isDirectory()) return stats.size
    return readdirSync(path).reduce((sum, name) => sum + bytesBelow(join(path, name)), 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}
