import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '../../../../src/app/config/load.ts'
import { FurtherCores } from '../../../../src/app/cores/further-cores.ts'
import type { CoreHost } from '../../../../src/server/types.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'

/** The warnings about the cluster's size, from the configuration and from the start. */
async function warnings(cores: string, seeds: string, servers: number): Promise<string[][]> {
  const given = { cores, join_seed_nodes: seeds }
  const loaded = loadConfig({ given, availableCpus: 64, availableBytes: 2 ** 38 })
  const logged: string[] = []
  const log = simLog(({ message }) => logged.push(message))
  const further = new FurtherCores({ loaded, log, onSignal: () => {} })
  const host: Partial<CoreHost> = {
    stored: [],
    countServers: () => servers,
    isRemoved: () => false,
    refusal: () => 'this test starts no process',
  }
  await further.startStored(host as CoreHost)
  await further.startNew()
  return [loaded.warnings, logged].map((all) => all.join().match(/set cores to \d+/g) ?? [])
}

test('more than 200 brokers cause one warning, which names the cores that fit', async () => {
  assert.deepEqual(await warnings('auto', 'a,b,c,d', 4), [['set cores to 50'], []])
  assert.deepEqual(await warnings('auto', 'a,b,c', 4), [[], ['set cores to 50']])
  assert.deepEqual(await warnings('auto', 'a,b,c', 3), [[], []])
  assert.deepEqual(await warnings('50', 'a,b,c,d', 4), [[], []])
})
