// The procedures of docs/operate/kubernetes.md under load, from the manifest of release 0.5.0 on.
// The StatefulSet controller paces the updates by the readiness probe alone.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { EastGuard } from '../../../src/index.ts'
import { retry } from '../clients/matrix/recipes/kafkajs.ts'
import { assertShown } from '../docs/shown-output.ts'
import { ControlPlane, PASSWORD } from './control-plane.ts'
import { Kubelet } from './kubelet.ts'
import { Load } from './load.ts'
import { releasedManifest, send } from './programs.ts'
import { Release } from './release.ts'

const GUIDE = 'docs/operate/kubernetes.md'
const NAMESPACE = 'shop'
const HOSTS = [0, 1, 2].map((n) => `eastguard-${n}.eastguard-brokers.${NAMESPACE}.svc`)
const tagged = (tag: string) => ({ image: { tag } })
const CURRENT = { ...tagged('current'), config: { metadata_shards: 16 } }
const PREVIOUS = { ...CURRENT, ...tagged('previous') }
const ZONED = { ...CURRENT, zones: { enabled: true }, update: { guard: true } }

async function hasLevel(level: number): Promise<boolean> {
  const pages = await Promise.all(
    HOSTS.map((host) => send(`http://${host}:2924/metrics`, { agent: false })),
  )
  return pages.every(({ body }) => body.includes(`\neastguard_feature_level ${level}\n`))
}

test('an upgrade, a rollback, a node replacement and scaling keep every record', async (t) => {
  await using plane = await ControlPlane.start()
  await using kubelet = new Kubelet(plane)
  const release = new Release(plane, kubelet, NAMESPACE)
  await plane.addNamespace(NAMESPACE)
  // Fewer shards shorten the many starts.
  const manifest = releasedManifest()
    .replace(':local', ':previous')
    .replace(/^( +)env:\n/m, '$&$1  - { name: EASTGUARD_METADATA_SHARDS, value: "16" }\n')
  await release.kubectl('apply -f -', manifest)
  await release.rolledOut()

  await using client = new EastGuard({
    seeds: HOSTS.map((host) => `${host}:2921`),
    credentials: { user: 'admin', password: PASSWORD },
  })
  await using load = new Load(client, kubelet)
  await load.start(
    new Kafka({
      brokers: HOSTS.map((host) => `${host}:9092`),
      sasl: { mechanism: 'scram-sha-512', username: 'admin', password: PASSWORD },
      logLevel: logLevel.NOTHING,
      retry,
    }),
  )
  await load.progress()
  const finish = async (step: string, level: number): Promise<void> => {
    await release.rolledOut()
    await load.progress()
    assert.deepEqual(kubelet.overlaps, [])
    assert.ok(await hasLevel(level), `level ${level} after ${step}`)
    t.diagnostic(`${step}: ${load.acknowledgedRounds} rounds`)
  }

  await plane.install(NAMESPACE, CURRENT, '--take-ownership', '--server-side=false')
  await finish('the upgrade', 5)
  await plane.install(NAMESPACE, PREVIOUS)
  await finish('the rollback', 5)
  await plane.install(NAMESPACE, ZONED)
  await finish('the second upgrade', 5)

  const { featureLevel } = CAPABILITIES
  const finalized = await release.cli('finalize-upgrade --yes')
  await kubelet.until('the level rises', () => hasLevel(featureLevel))
  await finish('the finalization', featureLevel)
  await release.checkZones()

  const stopped: string[] = []
  kubelet.beforeStop = async (name) => {
    await release.cli(`can-stop ${name}`)
    stopped.push(name)
  }
  await release.kubectl('rollout restart statefulset/eastguard')
  await finish('the restart', featureLevel)
  assert.deepEqual(stopped, ['eastguard-2', 'eastguard-1', 'eastguard-0'])

  // The rollout gets stuck with pod 2 updated and pod 1 crashing.
  await plane.install(NAMESPACE, { ...ZONED, ...tagged('faulty') })
  await release.exited('eastguard-1', 1)
  await assert.rejects(plane.install(NAMESPACE, ZONED), /stop eastguard-2 while eastguard-1/)
  await assert.rejects(plane.run(`helm rollback eastguard -n ${NAMESPACE}`), /another is down/)
  await plane.install(NAMESPACE, { ...ZONED, update: { guard: true, partition: 3 } })
  await plane.deletePods(NAMESPACE, 'eastguard-1')
  await kubelet.until('all are ready', async () => {
    const line = 'get statefulset eastguard -o jsonpath={.status.readyReplicas}'
    return (await release.kubectl(line)) === '3'
  })
  await release.cli('describe-cluster --wait 120')
  await plane.install(NAMESPACE, ZONED)
  await finish('the rollback of a stuck rollout', featureLevel)
  kubelet.beforeStop = undefined

  // The node is lost with its disk.
  const lost = (await release.brokers()).find((each) => each.display_name === 'eastguard-1')
  assert.ok(lost !== undefined)
  await kubelet.crash('eastguard-1')
  await load.progress()
  await release.kubectl(`delete node ${lost.host_label}`)
  await release.kubectl('delete pvc data-eastguard-1 --wait=false')
  await release.kubectl('delete pod eastguard-1 --force')
  await kubelet.until('a new broker starts', () => kubelet.running.length === 3)
  const evict = (name: string) =>
    plane.request('POST', `/api/v1/namespaces/${NAMESPACE}/pods/${name}/eviction?dryRun=All`, {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name },
    })
  assert.match((await evict('eastguard-2')).body, /disruption budget/)
  await kubelet.until(
    'the budget allows an eviction',
    async () => (await evict('eastguard-2')).status === 201,
  )
  await release.cli('can-stop eastguard-2')
  // It exits with 1 once the alert fires, and the error has its output.
  const alerts = await release.cli('health').catch(String)
  const replaced = await release.cli(`decommission-broker ${lost.node_number} --yes`)
  await finish('the replacement', featureLevel)
  await release.checkZones()

  const before = kubelet.running
  await plane.install(NAMESPACE, { ...ZONED, replicas: 4 })
  await finish('scaling up', featureLevel)
  const grown = await release.cli('describe-cluster --wait 120')
  await assert.rejects(plane.install(NAMESPACE, ZONED), /would remove eastguard-3/)
  const shrunk = await release.cli('decommission-broker eastguard-3 --yes')
  await release.exited('eastguard-3', 6)
  await plane.install(NAMESPACE, ZONED)
  await release.kubectl('delete pvc data-eastguard-3')
  await finish('scaling down', featureLevel)
  assert.ok(
    before.every((runner) => kubelet.running.includes(runner)),
    'scaling restarts no broker',
  )

  await load.stopAndVerify()
  assertShown(GUIDE, 'Upgrade and roll back', finalized)
  assertShown(GUIDE, 'Replace a node', alerts + replaced)
  assertShown(GUIDE, 'Scale', grown + shrunk)
})
