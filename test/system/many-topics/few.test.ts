import { test } from 'node:test'
import { SMALL_WAL } from '../../support/local-cluster.ts'
import { CLIENTS, runScenario } from './scenario.ts'

for (const [topicsEach, mark] of [
  [2, ''],
  [20, ' [long]'],
] as const) {
  test(`no client fails a send to ${topicsEach} topics through a kill, a return and a rolling restart${mark}`, () =>
    runScenario({ clients: CLIENTS, topicsEach, flags: ['--metadata-shards=8', SMALL_WAL] }))
}
