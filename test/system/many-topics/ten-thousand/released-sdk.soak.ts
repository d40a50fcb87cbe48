import { test } from 'node:test'
import { runScenario } from '../scenario.ts'

test('the SDK of 0.1.0 fails no send to 10,000 topics through a kill, a return and a rolling restart', () =>
  runScenario({ clients: ['the SDK of 0.1.0'], topicsEach: 10_000 }))
