// A new cluster with zones, TLS, a WAL volume, external listeners, OIDC and monitoring.

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { parse } from 'yaml'
import { EastGuard } from '../../../src/index.ts'
import { issue } from '../../support/certificates.ts'
import { retry } from '../clients/matrix/recipes/kafkajs.ts'
import { blocksOf } from '../docs/blocks.ts'
import { assertShown } from '../docs/shown-output.ts'
import { ControlPlane, ISSUER, PASSWORD, ZONE_LABEL } from './control-plane.ts'
import { Kubelet } from './kubelet.ts'
import { Load } from './load.ts'
import { ask, query, startPrometheus } from './prometheus.ts'
import { Release } from './release.ts'

const NAMESPACE = 'shop'
const JOB = `eastguard/${NAMESPACE}/eastguard`
const OUTSIDE = [0, 1, 2].map((n) => `eastguard-${n}.log.example.com`)
const VALUES = {
  image: { tag: 'current' },
  config: { metadata_shards: 8, wal_file_bytes: 2 ** 22 },
  zones: { enabled: true },
  storage: { wal: { enabled: true } },
  tls: { secretName: 'inside' },
  listeners: [
    { name: 'sdk', protocol: 'native', port: 2931, external: true, tlsSecretName: 'outside' },
    { name: 'outside', protocol: 'native', port: 2932 },
    { name: 'outside', protocol: 'kafka', port: 9094, external: true, tlsSecretName: 'outside' },
  ],
  external: { domain: 'log.example.com' },
  oidc: { issuer: ISSUER, audience: ['eastguard'], kubernetes: true },
  monitoring: { enabled: true, dashboard: true },
}

interface Dashboard {
  readonly templating: { list: { name: string; query: string }[] }
  readonly panels: readonly { targets?: { expr: string }[] }[]
}

async function checkDashboard(release: Release, kubelet: Kubelet): Promise<void> {
  const { data } = JSON.parse(await release.kubectl('get configmap eastguard-dashboard -o json'))
  const { templating, panels } = JSON.parse(data['eastguard.json']) as Dashboard
  const expressions = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
  assert.ok(expressions.length > 0)
  for (const expr of expressions) {
    const filled = expr.replaceAll('$job', JOB).replaceAll('$__rate_interval', '1m')
    await kubelet.until(expr, async () =>
      (await query(filled)).some(({ value }) => Number.isFinite(Number(value[1]))),
    )
  }
  const variable = templating.list.find(({ name }) => name === 'job')?.query ?? assert.fail()
  const [, metric, label] = /^label_values\((\w+), (\w+)\)$/.exec(variable) ?? assert.fail()
  assert.deepEqual(await ask(`label/${label}/values?match[]=${metric}`), [JOB])
}

test('a cluster with every feature', async (t) => {
  await using plane = await ControlPlane.start()
  await using kubelet = new Kubelet(plane)
  const release = new Release(plane, kubelet, NAMESPACE)
  const ca = plane.authority.cert
  await plane.addNamespace(NAMESPACE)
  for (const [name, days, hosts] of [
    ['inside', 90, [`eastguard.${NAMESPACE}.svc`, `*.eastguard-brokers.${NAMESPACE}.svc`]],
    ['outside', 7, ['*.log.example.com']],
  ] as const) {
    const { cert, key } = await issue({ name, issuer: plane.authority, hosts, days })
    await plane.addSecret(NAMESPACE, name, { 'tls.crt': cert, 'tls.key': key, 'ca.crt': ca })
  }
  const installed = await plane.install(NAMESPACE, VALUES)
  await release.rolledOut()
  const prometheus = await startPrometheus(plane, NAMESPACE)
  await using _stop = { [Symbol.asyncDispose]: () => prometheus.kill() }

  await t.test('the installation prints what the guide shows', async () => {
    const rollout = await release.kubectl('rollout status statefulset/eastguard')
    const described = await release.cli('describe-cluster --wait 120')
    assertShown('docs/operate/kubernetes.md', 'Install', installed + rollout + described)
  })

  await t.test('each broker has the zone of its node', () => release.checkZones())

  await t.test('the write-ahead log is on its own volume', () => {
    const logs = readdirSync(plane.root).filter((uid) =>
      existsSync(join(plane.root, uid, 'wal/wal')),
    )
    assert.equal(logs.length, 3)
  })

  await t.test('a service account logs in with its token', async () => {
    await release.kubectl('create serviceaccount billing')
    const volumes = blocksOf('docs/operate/oidc.md').find(({ text }) => text.includes('projected:'))
    const securityContext = {
      allowPrivilegeEscalation: false,
      capabilities: { drop: ['ALL'] },
      runAsNonRoot: true,
      seccompProfile: { type: 'RuntimeDefault' },
    }
    const containers = [{ name: 'billing', image: 'billing', securityContext }]
    const spec = { serviceAccountName: 'billing', containers, ...parse(volumes?.text ?? '') }
    const pod = JSON.stringify({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'billing' },
      spec,
    })
    const accepted = JSON.parse(await release.kubectl('create --dry-run=server -o json -f -', pod))
    const { audience, expirationSeconds } =
      accepted.spec.volumes[0].projected.sources[0].serviceAccountToken
    const flags = `--audience ${audience} --duration ${expirationSeconds}s`
    const token = (await release.kubectl(`create token billing ${flags}`)).trim()
    await release.cli('create-topic invoices -p 1')
    const user = `oidc:system:serviceaccount:${NAMESPACE}:billing`
    await release.cli(`create-user ${user}`)
    await release.cli(`grant ${user} produce --topic invoices`)
    const seeds = [`${OUTSIDE[0]}:2931`]
    await using client = new EastGuard({ seeds, tls: { ca }, credentials: { token } })
    await client.producer().send({ topic: 'invoices', value: 'first' })
    assert.equal(await release.cli('consume invoices --raw'), 'first\n')
  })

  await t.test('outside clients write and read, and every dashboard query has data', async () => {
    await using client = new EastGuard({
      seeds: [`${OUTSIDE[0]}:2931`],
      tls: { ca },
      credentials: { user: 'admin', password: PASSWORD },
    })
    const kafka = new Kafka({
      brokers: [`${OUTSIDE[0]}:9094`],
      ssl: { ca },
      sasl: { mechanism: 'scram-sha-512', username: 'admin', password: PASSWORD },
      logLevel: logLevel.NOTHING,
      retry,
    })
    const admin = kafka.admin()
    const { brokers } = await admin.describeCluster()
    await admin.disconnect()
    assert.deepEqual(
      new Set(brokers.map(({ host, port }) => `${host}:${port}`)),
      new Set(OUTSIDE.map((host) => `${host}:9094`)),
    )
    await using load = new Load(client, kubelet)
    await load.start(kafka)
    await load.progress(200)
    await checkDashboard(release, kubelet)
    await load.stopAndVerify()
  })

  const alerts = (name: string) =>
    query(`ALERTS{alertname="EastGuard${name}",namespace="${NAMESPACE}"}`)
  await t.test('the rules evaluate, and name the listeners whose certificate expires', async () => {
    await kubelet.until('the alert', async () => (await alerts('CertificateExpiring')).length === 6)
    const listeners = (await alerts('CertificateExpiring')).map(({ metric }) => metric['listener'])
    assert.deepEqual(new Set(listeners), new Set(['sdk', 'outside']))
    const { groups } =
      (await ask<{ groups: { rules: { health: string }[] }[] }>('rules')) ?? assert.fail()
    assert.deepEqual(
      groups.flatMap(({ rules }) => rules).filter(({ health }) => health !== 'ok'),
      [],
    )
    for (const name of ['BrokerDown', 'BrokerNotReady', 'TooFewBrokersReady', 'UpgradeUnfinished'])
      assert.deepEqual(await alerts(name), [])
  })

  await t.test('the rules for TLS and OIDC use metrics that exist', async () => {
    const rules = readFileSync('deploy/prometheus/alerts.yml', 'utf8')
    for (const name of rules.match(/eastguard_(tls|oidc)_\w+/g) ?? assert.fail())
      assert.notDeepEqual(await query(name), [], name)
  })

  await t.test('a pod that cannot be scheduled raises BrokerDown', async () => {
    await release.kubectl(`cordon ${kubelet.runner('eastguard-2').pod.spec.nodeName}`)
    await plane.deletePods(NAMESPACE, 'eastguard-2')
    await kubelet.until('the target is gone', async () => (await query('up')).length === 2)
    await kubelet.until('the alert for the cluster', async () =>
      (await alerts('BrokerDown')).some(({ metric }) => !('instance' in metric)),
    )
  })

  await t.test(
    'a second such pod raises TooFewBrokersReady, and counts as an overlap',
    async () => {
      assert.deepEqual([...(await alerts('TooFewBrokersReady')), ...kubelet.overlaps], [])
      await release.kubectl(`cordon ${kubelet.runner('eastguard-1').pod.spec.nodeName}`)
      await plane.deletePods(NAMESPACE, 'eastguard-1')
      await kubelet.until('the target is gone', async () => (await query('up')).length === 1)
      await kubelet.until(
        'the alert',
        async () => (await alerts('TooFewBrokersReady')).length === 1,
      )
      assert.deepEqual(kubelet.overlaps, ['eastguard-1 stopped while eastguard-2 was down'])
    },
  )

  await t.test('no broker starts on a node without a zone', async () => {
    await plane.run(`kubectl label nodes --all ${ZONE_LABEL}-`)
    await plane.addNamespace('unlabelled')
    const zones = { enabled: true, spread: 'preferred' }
    await plane.install('unlabelled', { image: VALUES.image, replicas: 1, zones })
    const program = () =>
      kubelet.running.find(({ pod }) => pod.metadata.namespace === 'unlabelled')?.program
    await kubelet.until('the init container fails', () => program()?.child.exitCode === 1)
    await program()?.ended
    assert.match(program()?.errors ?? '', /cannot read the zone of node node-\w+: it has no label/)
  })
})
