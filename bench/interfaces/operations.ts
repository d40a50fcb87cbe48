// Listings, backups and the start of test brokers.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { forEachConcurrently } from '../../src/base/concurrently.ts'
import type { ApiList } from '../../src/model/http-api.ts'
import { expectCount, linesFrom, type Rig } from './rig.ts'
import type { Feature, Way } from './types.ts'

const CREATIONS_IN_FLIGHT = 100

/** `list` returns a number of topics or lines. The broker keeps the topics of the smaller inputs. */
function listing(list: (rig: Rig) => Promise<number>): Way {
  return async (rig, count) => {
    const missing = count - (await rig.client.admin().listTopics()).length
    const topics = Array.from({ length: missing }, () => 1)
    await forEachConcurrently(topics, CREATIONS_IN_FLIGHT, () => rig.filledTopic(1).then(() => {}))
    return { run: async () => expectCount(Math.min(await list(rig), count), count) }
  }
}

async function listByHttp(rig: Rig): Promise<number> {
  for (let count = 0; ; ) {
    const { items, total } = await rig.http<ApiList<unknown>>(`/v1/topics?limit=1000&skip=${count}`)
    count += items.length
    if (count >= total) return count
  }
}

function starting(code: string): Way {
  return async ({ root }, count) => {
    const url = pathToFileURL(join(root, 'build/lib/testing.js')).href
    const program = `const testing = await import('${url}'); for (let i = 0; i < ${count}; i++) ${code}`
    return { run: () => linesFrom(process.execPath, '--input-type=module', '--eval', program) }
  }
}

export const OPERATIONS: Readonly<Record<string, Feature>> = {
  'list topics': {
    unit: 'topics',
    counts: [10, 2000],
    ways: {
      kcat: listing((rig) => rig.kcat('-L')),
      SDK: listing(async ({ client }) => {
        const topics = await client.admin().describeTopics(await client.admin().listTopics())
        return topics.length
      }),
      CLI: listing((rig) => rig.cli('list-topics')),
      'HTTP and console': listing(listByHttp),
    },
  },
  backups: {
    unit: 'records',
    counts: [1000, 400_000],
    ways: {
      // It skips the topics of the smaller inputs, which are stored already.
      backup: async (rig, count) => {
        await rig.filledTopic(count)
        return { run: () => rig.client.admin().backup() }
      },
      restore: async (rig, count) => {
        const admin = rig.client.admin()
        const topic = await rig.filledTopic(count)
        await admin.backup()
        await admin.deleteTopic(topic)
        return { run: () => admin.restore({ topic }), check: () => rig.expectStored(topic, count) }
      },
    },
  },
  'start for a test': {
    unit: 'starts',
    counts: [1, 5],
    ways: {
      broker: starting('await (await testing.startBroker()).stop()'),
      cluster: starting('await (await testing.startCluster()).stop()'),
    },
  },
}
