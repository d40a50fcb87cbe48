import { test } from 'node:test'
import { CLIENTS, runScenario } from './scenario.ts'

for (const client of CLIENTS) {
  test(`${client} fails no send to 1,000 topics through a kill, a return and a rolling restart`, () =>
    runScenario({ clients: [client], topicsEach: 1000 }))
}
