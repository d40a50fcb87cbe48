import { test } from 'node:test'
import { runScenario } from '../scenario.ts'

test('KafkaJS fails no send to 10,000 topics through a kill, a return and a rolling restart', () =>
  runScenario({ clients: ['KafkaJS'], topicsEach: 10_000 }))
