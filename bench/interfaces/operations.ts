// Listings, backups and the start of test brokers.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { forEachConcurrently } from '../../src/base/concurrently.ts'
import type { ApiList } from '../../src/model/http-api.ts'
import { linesFrom, type Rig } from './rig.ts'
import type { Feature, Way } from './types.ts'

const CREATIONS_IN_FLIGHT = 100

/** The broker keeps the topics of the smaller inputs. */
function listing(list: (rig: Rig) => Promise<unknown>): Way {
  return async (rig, count) => {
    const missing = count - (await rig.client.admin().listTopics()).length
    const topics = Array.from({ length: missing }, () => 1)
    await forEachConcurrently(topics, CREATIONS_IN_FLIGHT, () => rig.filledTopic(1).then(() => {}))
    return { run: () => list(rig) }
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
      SDK: listing(async ({ client }) =>
        client.admin().describeTopics(await client.admin().listTopics()),
      ),
      CLI: listing((rig) => rig.cli('list-topics')),
      console: listing((rig) => rig.http<ApiList<unknown>>('/v1/topics?limit=100')),
    },
  },
  backups: {
    unit: 'records',
    counts: [1000, 400_000],
    ways: {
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
