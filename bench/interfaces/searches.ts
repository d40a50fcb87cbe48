// Searching a topic. The rate counts the records that are examined.

import type { ApiSearchLine } from '../../src/model/http-api.ts'
import { eventsOf } from './events.ts'
import { countOf } from './reads.ts'
import { expectCount, type Rig } from './rig.ts'
import type { Feature, Way } from './types.ts'

type Filter = { readonly key?: string; readonly start: number }

/** `search` returns the number of matches. Without `byKey`, every record matches. */
function waysOf(byKey: boolean): Record<string, Way> {
  const way =
    (search: (rig: Rig, topic: string, filter: Filter) => Promise<number>): Way =>
    async (rig, count) => {
      const topic = await rig.filledTopic(count)
      const keys = eventsOf(count).map(({ key }) => key)
      const filter = { start: 0, ...(byKey && { key: keys[0] as string }) }
      const matches = keys.filter((key) => key === (filter.key ?? key)).length
      return { run: async () => expectCount(await search(rig, topic, filter), matches) }
    }
  return {
    SDK: way(({ client }, topic, filter) => countOf(client.search({ topic, ...filter }))),
    HTTP: way(async ({ broker }, topic, { key }) => {
      const query = key === undefined ? '' : `?key=${key}`
      const response = await fetch(
        `http://127.0.0.1:${broker.httpPort}/v1/topics/${topic}/search${query}`,
      )
      const lines = (await response.text()).trim().split('\n')
      return lines.reduce(
        (sum, line) => sum + (JSON.parse(line) as ApiSearchLine).records.length,
        0,
      )
    }),
    CLI: way((rig, topic, { key }) =>
      rig.cli(
        'consume',
        topic,
        '--raw',
        '--start=-1d',
        ...(key === undefined ? [] : ['--key', key]),
      ),
    ),
  }
}

export const SEARCHES: Readonly<Record<string, Feature>> = {
  'search one key': { unit: 'records', counts: [50_000, 1_000_000], ways: waysOf(true) },
  'search all records': { unit: 'records', counts: [1000, 400_000], ways: waysOf(false) },
}
