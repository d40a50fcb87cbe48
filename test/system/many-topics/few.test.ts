import { test } from 'node:test'
import { SMALL_WAL } from '../../support/local-cluster.ts'
import { SHORT } from '../../support/long-tests.ts'
import { CLIENTS, runScenario } from './scenario.ts'

test('no client fails a send through a kill, a return and a rolling restart', () =>
  runScenario({
    clients: CLIENTS,
    topicsEach: SHORT ? 2 : 20,
    flags: ['--metadata-shards=8', SMALL_WAL],
  }))
