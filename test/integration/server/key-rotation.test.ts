import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { membershipOf } from '../../../src/sim/settings.ts'
import { assertEnded, keepWriting, runCli } from '../../support/cli/simulated.ts'
import { SLOW_HEARTBEATS } from '../../support/setups.ts'
import { simulate, warningsIn } from '../../support/simulate.ts'

const RELOAD_MS = 5000

/** `files` has the keys of each broker, separated by spaces. */
function withKeyFiles(body: (cluster: Cluster, files: string[]) => Promise<void>): Promise<void> {
  const files = ['old', 'old', 'old']
  const keysOf = (broker: number): Uint8Array[] => {
    if (!files[broker]) throw new Error('the file is empty')
    return files[broker].split(' ').map(utf8)
  }
  const settings = (broker: number) => ({
    metadataShards: 2,
    metadataTiming: SLOW_HEARTBEATS,
    displayName: `broker-${broker + 1}`,
    membership: {
      ...membershipOf([0], 60_000),
      clusterKeys: keysOf(broker),
      readClusterKeys: async () => keysOf(broker),
    },
  })
  return simulate({ warmUpMs: 8000, settings }, (cluster) => body(cluster, files))
}

async function describe(
  cluster: Cluster,
  seed: number = 0,
): Promise<{ cluster_keys: string[]; cluster_key_file: string }[]> {
  return JSON.parse((await runCli(cluster, 'describe-cluster --json', { seed })).out).brokers
}

/** The result waits for a reload, and gives the keys and the state of each broker. */
async function observer(cluster: Cluster): Promise<() => Promise<string[]>> {
  const old = (await describe(cluster))[0]?.cluster_keys[0]
  return async () => {
    await cluster.sleep(RELOAD_MS)
    return (await describe(cluster)).map(({ cluster_keys: keys, cluster_key_file: state }) =>
      [...keys.map((key) => (key === old ? 'old' : 'new')), state].join(' '),
    )
  }
}

test('a new key encrypts once all brokers have it, and the links of a removed key are closed', () =>
  withKeyFiles(async (cluster, files) => {
    const verify = await keepWriting(cluster)
    const keys = await observer(cluster)
    cluster.logs.length = 0
    files[0] = 'new old'
    assert.deepEqual(await keys(), ['old new waiting', 'old applied', 'old applied'])
    files.fill('old new', 1)
    assert.deepEqual(await keys(), ['new old applied', 'old new applied', 'old new applied'])
    files[0] = 'new'
    assert.equal((await keys())[0], 'new old waiting')
    assert.deepEqual(warningsIn(cluster), [])
    files.fill('new old', 1)
    assert.deepEqual(await keys(), ['new applied', 'new old applied', 'new old applied'])
    // Only the first broker has dropped the key, so it has closed the links of both directions.
    const lost = cluster.logs.filter(({ message }) => message === 'lost the connection to a broker')
    assert.deepEqual(new Set(lost.map(({ broker }) => broker)), new Set([0, 1, 2]))
    files.fill('new')
    assert.deepEqual(await keys(), Array(3).fill('new applied'))
    assert.ok(!warningsIn(cluster).includes('refused a peer connection'))
    await verify()
  }))

test('a new key waits for a broker that is down until gossip calls it dead', () =>
  withKeyFiles(async (cluster, files) => {
    const keys = await observer(cluster)
    files.fill('new old', 0, 2)
    assert.deepEqual(await keys(), ['old new waiting', 'old new waiting', 'old applied'])
    cluster.logs.length = 0
    cluster.kill(2)
    await cluster.sleep(2000)
    assert.ok(warningsIn(cluster).includes('a broker is down, so its leaders are replaced'))
    const hasReloaded = () =>
      cluster.logs.some(({ message }) => message === 'reloaded the cluster keys')
    assert.ok(!hasReloaded())
    await cluster.until(hasReloaded)
  }))

test('an empty file, or one without the key in use, is refused and holds up a rolling restart', () =>
  withKeyFiles(async (cluster, files) => {
    const keys = await observer(cluster)
    files.splice(0, 2, '', 'new')
    assert.deepEqual(await keys(), ['old refused', 'old refused', 'old applied'])
    assert.equal(warningsIn(cluster).filter((text) => text.includes('cannot reload')).length, 2)
    assertEnded(
      await runCli(cluster, 'describe-cluster'),
      0,
      /broker 2 refuses its cluster key file/,
    )
    const ran = await runCli(cluster, 'rolling-restart --dry-run --timeout 1')
    assertEnded(ran, 1, /broker 2 has not applied its cluster key file/)
    files.fill('old old')
    assert.deepEqual(await keys(), Array(3).fill('old applied'))
  }))

test('a file that is read while half of it is written changes nothing', () =>
  withKeyFiles(async (cluster, files) => {
    for (const content of ['', 'old ne', 'old']) {
      files.fill(content)
      await cluster.sleep(1000)
    }
    assert.deepEqual(
      cluster.logs.filter(({ message }) => message.includes('cluster keys')),
      [],
    )
  }))

test('a broker that missed a rotation is refused until its file has the new key', () =>
  withKeyFiles(async (cluster, files) => {
    await cluster.stop(2)
    for (const content of ['new old', 'new']) {
      files.fill(content, 0, 2)
      await cluster.sleep(RELOAD_MS)
    }
    const starting = cluster.start(2)
    await cluster.until(() => warningsIn(cluster).includes('refused a peer connection'))
    files[2] = 'new old'
    await starting
    await cluster.until(async () => (await describe(cluster))[2]?.cluster_keys?.length === 2)
  }))

test('a fingerprint does not follow from the key and the cluster', () =>
  withKeyFiles(async (cluster) => {
    const answers = [await describe(cluster), await describe(cluster, 1)]
    await cluster.start(0)
    answers.push(await describe(cluster))
    assert.equal(new Set(answers.map(([first]) => first?.cluster_keys[0])).size, 3)
  }))

test('a rolling restart notices a file that was replaced just before it', () =>
  withKeyFiles(async (cluster, files) => {
    // Each round begins at another point between two polls.
    for (let round = 0; round < 5; round++) {
      files.fill('old')
      await cluster.sleep(RELOAD_MS - (cluster.now % 1000) + 200 * round)
      files[0] = 'new'
      const ran = await runCli(cluster, 'rolling-restart --dry-run --timeout 1')
      assertEnded(ran, 1, /broker 1 has not applied its cluster key file/)
    }
  }))

test('a broker that restarts with a new first key rejoins once the other files have it', () =>
  withKeyFiles(async (cluster, files) => {
    const verify = await keepWriting(cluster)
    const keys = await observer(cluster)
    files[2] = 'new old'
    const starting = cluster.start(2)
    await cluster.sleep(20_000)
    files.fill('new old')
    await starting
    await cluster.until(() => cluster.machine(2).notCaughtUp === undefined)
    assert.deepEqual(await keys(), Array(3).fill('new old applied'))
    await verify()
  }))

test('three rounds of restarts still rotate the key [long]', () =>
  withKeyFiles(async (cluster, files) => {
    const verify = await keepWriting(cluster)
    for (const content of ['old new', 'new old', 'new']) {
      const ran = await runCli(cluster, 'rolling-restart --exec restart', {
        async runOperatorCommand(_, variables) {
          const broker = cluster.indexOf(variables['BROKER_NODE_ID'])
          files[broker] = content
          await cluster.start(broker)
          return undefined
        },
      })
      assertEnded(ran, 0, /restarted 3 brokers/)
    }
    assert.ok(!warningsIn(cluster).includes('refused a peer connection'))
    await verify()
  }))
