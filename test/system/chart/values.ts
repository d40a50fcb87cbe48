// The chart's values against helm, the API server and the scheduler.

import assert from 'node:assert/strict'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { environmentOf } from '../deploy/pod.ts'
import { ControlPlane, type Metadata, ZONE_LABEL } from './control-plane.ts'
import { Kubelet } from './kubelet.ts'
import type { Pod } from './pod-runner.ts'
import { CHART, Program, releasedManifest } from './programs.ts'

const tls = { secretName: 'tls' }
const outside = { name: 'outside', protocol: 'kafka', port: 31094, external: true }
const inside = { name: 'inside', protocol: 'native', port: 2931, tlsSecretName: 'inside' }
const oidc = { issuer: 'https://login.example.com', audience: ['eastguard'] }

const ACCEPTED: Record<string, object> = {
  trial: { replicas: 1, podSecurityContext: { fsGroup: null }, resources: { limits: null } },
  zoned: { zones: { enabled: true }, tls },
  subchart: {
    enabled: true,
    config: { host: '::', drain_timeout_ms: '27s500ms' },
    update: { strategy: 'OnDelete' },
  },
  cores: {
    tls,
    config: { cores: 4 },
    listeners: [{ ...outside, port: 32094 }],
    external: { type: 'NodePort' },
    networkPolicy: { enabled: true },
  },
  nodeport: { tls, listeners: [outside], external: { type: 'NodePort' } },
  gateway: {
    listeners: [
      { ...outside, tls: false },
      { ...inside, name: outside.name, clientCASecretName: 'ca', clientAuth: 'required' },
    ],
    external: { type: 'ClusterIP', domain: 'example.com' },
    oidc: { ...oidc, caSecretName: 'issuer' },
    networkPolicy: { enabled: true, clients: [] },
    serviceAccount: { annotations: { 'example.com/role': 'brokers' } },
    image: { tag: `1@sha256:${'0'.repeat(64)}`, pullSecrets: ['registry'] },
    podLabels: { team: 'data' },
    podAnnotations: { 'example.com/restart': '1' },
    nodeSelector: { pool: 'brokers' },
    tolerations: [{ key: 'pool', operator: 'Exists' }],
    extraEnv: [{ name: 'TZ', value: 'UTC' }],
    extraVolumes: [{ name: 'more', emptyDir: {} }],
    extraVolumeMounts: [{ name: 'more', mountPath: '/more' }],
  },
  // Every example of the guide at once.
  guide: Object.assign(
    {},
    ...['docs/operate/kubernetes.md', 'docs/reference/chart.md']
      .flatMap((page) => [...readFileSync(page, 'utf8').matchAll(/```yaml\n(.*?)```/gs)])
      .map(([, text = '']) => parse(text)),
  ),
}

const REFUSED: readonly (readonly [object, RegExp])[] = [
  [{ replica: 3 }, /'replica' not allowed/],
  [{ zones: { enable: true } }, /'enable' not allowed/],
  [{ config: { default_retention: '1d' } }, /default_retention'/],
  [{ config: { auth: 'off' } }, /'auth'/],
  [{ config: { cluster_key: 'secret' } }, /'cluster_key'/],
  [{ config: { tls_client_auth: 'required' } }, /'tls_client_auth'/],
  [{ extraEnv: [{ name: 'EASTGUARD_DATA_DIR', value: '/tmp' }] }, /extraEnv\/0/],
  [{ extraEnv: [{ name: 'WAL_DIR', value: '/tmp' }] }, /extraEnv\/0/],
  [{ config: { host: '127.0.0.1' } }, /config\/host/],
  [{ config: { drain_timeout_ms: 28_000 } }, /at least 61/],
  [{ config: { drain_timeout_ms: '1m30s' } }, /at least 185/],
  [{ config: { cores: 0 } }, /config\/cores/],
  [{ config: { cores: 2, core_port_step: 1 } }, /ports of two cores clash/],
  [{ config: { cores: 2 }, listeners: [inside] }, /already in use/],
  [{ config: { cores: 'auto' }, networkPolicy: { enabled: true } }, /config.cores to a number/],
  [{ config: { cores: 4 }, storage: { wal: { enabled: true } } }, /at least 5Gi/],
  [{ objectStore: { caSecretName: 'ca' } }, /needs objectStore.url/],
  [{ config: { oidc_issuers: [{ name: 'staff', ...oidc }] } }, /oidc needs TLS/],
  [{ replicas: null }, /replicas/],
  [{ tls: { http: null } }, /http/],
  [{ skipDecommission: ['eastguard-2'] }, /remove it from skipDecommission/],
  [{ update: { strategy: 'OnDelete', partition: 1 } }, /needs the strategy/],
  [{ external: { type: 'NodePort', brokerAnnotations: { a: {} } } }, /Service per broker/],
  [{ listeners: [inside, { ...inside, port: 2932 }] }, /already in use/],
  [{ replicas: 2 }, /\/replicas/],
  [{ terminationGracePeriodSeconds: 5 }, /\/terminationGracePeriodSeconds/],
  [{ resources: { limits: { memory: '256Mi' } } }, /limits\/memory/],
  [{ storage: { wal: { size: '1Gi' } } }, /wal\/size/],
  [{ podLabels: { 'app.kubernetes.io/name': 'other' } }, /app.kubernetes.io\/name/],
  [{ objectStore: { url: 'file:///var/lib/eastguard/store' } }, /objectStore\/url/],
  [{ networkPolicy: { clients: [{ podSelector: { app: 'shop' } }] } }, /'app' not allowed/],
  [{ listeners: [outside], external: { domain: 'example.com' } }, /has no certificate/],
  [{ tls, listeners: [outside] }, /needs external.domain/],
  [{ listeners: [{ ...inside, port: 9092 }] }, /already in use/],
  [{ listeners: [{ ...inside, tls: false }] }, /need TLS/],
  [{ listeners: [{ ...outside, tls: false, login: ['PLAIN'] }] }, /need TLS/],
  [{ listeners: [{ ...inside, login: ['certificate'] }] }, /needs clientCASecretName/],
  [{ tls, listeners: [{ ...outside, port: 9094 }], external: { type: 'NodePort' } }, /node port/],
  [{ external: { type: 'NodePort', sourceRanges: ['192.0.2.0/24'] } }, /restricts only/],
  [{ tls: { ...tls, http: false }, config: { http_api: true } }, /passwords in plain text/],
  [{ oidc }, /oidc needs TLS/],
  [{ tls, oidc: { issuer: oidc.issuer } }, /issuer and audience/],
  [{ networkPolicy: { enabled: true }, monitoring: { enabled: true } }, /shut out Prometheus/],
]

function render(values: object, name = 'eastguard'): Promise<string> {
  const words = ['helm', 'template', name, CHART, '-f', '-']
  return new Program(words, {}, JSON.stringify(values)).result()
}

async function rendered<Spec>(kind: string, values: object, name?: string): Promise<Spec> {
  const documents = parseAllDocuments(await render(values, name))
  return (documents.find((one) => one.get('kind') === kind) ?? assert.fail(kind)).toJS().spec
}

test('typos and unsafe values are refused', async () => {
  for (const [values, message] of REFUSED) await assert.rejects(render(values), message)
})

test('kubernetes.yaml is the chart with its defaults, less the update strategy', async () => {
  const objects = (text: string) => parseAllDocuments(text).map((one) => one.toJS())
  assert.deepEqual(
    objects(readFileSync('deploy/kubernetes.yaml', 'utf8')),
    objects(await render({ update: { strategy: '' } })),
  )
})

test('the pods have the caught-up probe, and hold an upgrade', async () => {
  const manifest = await render({})
  assert.ok(manifest.includes('path: /readyz/caught-up,'))
  assert.match(manifest, /EASTGUARD_UPGRADE_FINALIZATION, value: "manual"/)
})

test('where the chart is only rendered, skipDecommission lets the guard pass a lower replicas', async () => {
  const update = { guard: true }
  const permit = /may-shrink-generation: "any"/
  assert.doesNotMatch(await render({ update }), permit)
  assert.match(await render({ update, skipDecommission: ['eastguard-3'] }), permit)
})

test('a load balancer gets the annotations of its broker', async () => {
  const brokerAnnotations = { 'eastguard-1': { address: 'fixed' } }
  const external = { domain: 'example.com', annotations: { address: 'any' }, brokerAnnotations }
  const addresses = parseAllDocuments(
    await render({ tls, listeners: [outside], external }),
  ).flatMap((one) => one.getIn(['metadata', 'annotations', 'address']) ?? [])
  assert.deepEqual(addresses, ['any', 'fixed', 'any'])
})

test('two releases in a namespace select different pods', async () => {
  const selector = async (name: string) =>
    (await rendered<{ selector: object }>('StatefulSet', {}, name)).selector
  assert.notDeepEqual(await selector('eastguard'), await selector('audit'))
})

test('numbers, switches, lists, credentials and node addresses reach the broker', async () => {
  const { template } = await rendered<{ template: Pod }>('StatefulSet', {
    ...ACCEPTED['nodeport'],
    config: { cache_bytes: 2 ** 30, direct_io: false, http_allowed_hosts: ['a', 'b'] },
    objectStore: { url: 's3://bucket/prefix', secretName: 'store', caSecretName: 'ca' },
  })
  const env = environmentOf(
    template.spec.containers[0],
    ({ fieldRef, secretKeyRef }) =>
      fieldRef?.fieldPath ?? `${secretKeyRef?.name}/${secretKeyRef?.key}`,
  )
  const keys = [
    'CACHE_BYTES',
    'DIRECT_IO',
    'HTTP_ALLOWED_HOSTS',
    'OBJECT_STORE_URL',
    'OBJECT_STORE_SECRET_ACCESS_KEY',
  ]
  assert.deepEqual(
    keys.map((key) => env[`EASTGUARD_${key}`]),
    ['1073741824', 'off', 'a,b', 's3://bucket/prefix', 'store/secret-access-key'],
  )
  assert.equal(env['EASTGUARD_OBJECT_STORE_CA_FILE'], '/etc/eastguard-tls/store/ca.crt')
  assert.match(env['EASTGUARD_LISTENERS'] ?? '', /"advertise_host":"status.hostIP"/)
})

test('further issuers reach the broker as JSON', async () => {
  const issuers = [{ name: 'staff', ...oidc }]
  const { template } = await rendered<{ template: Pod }>('StatefulSet', {
    tls,
    config: { oidc_issuers: issuers },
  })
  const env = environmentOf(template.spec.containers[0], () => 'any')
  assert.deepEqual(JSON.parse(env['EASTGUARD_OIDC_ISSUERS'] ?? ''), issuers)
})

test('with tls.http off, the broker, its probes and its scrapes use plain HTTP', async () => {
  const manifest = await render({ tls: { ...tls, http: false }, monitoring: { enabled: true } })
  assert.match(manifest, /EASTGUARD_HTTP_TLS, value: "off"/)
  assert.doesNotMatch(manifest, /scheme: https/i)
})

test('the NetworkPolicy opens only external listeners to everyone', async () => {
  const { ingress } = await rendered<{ ingress: { from?: object[] }[] }>(
    'NetworkPolicy',
    ACCEPTED['gateway'] ?? {},
  )
  assert.deepEqual(
    ingress.filter(({ from = [] }) => from.length === 0),
    [{ ports: [{ port: outside.port }] }],
  )
})

test('on a control plane', async (t) => {
  await using plane = await ControlPlane.start()
  await using kubelet = new Kubelet(plane)
  const podsOf = (namespace: string) =>
    plane.list<Pod>(`/api/v1/namespaces/${namespace}/pods?labelSelector=app.kubernetes.io/name`)
  const specOf = (namespace: string, field: string) =>
    plane.run(`kubectl -n ${namespace} get statefulset eastguard -o jsonpath={.spec.${field}}`)

  for (const [name, values] of Object.entries(ACCEPTED))
    await t.test(`the values '${name}' pass the linter, and their pods are admitted`, async () => {
      const input = JSON.stringify(values)
      await plane.run(`helm lint --strict ${CHART} -f -`, input)
      await plane.addNamespace(name)
      const manifest = await plane.run(`helm template eastguard ${CHART} -n ${name} -f -`, input)
      await plane.run(
        `kubectl -n ${name} apply --validate=strict --warnings-as-errors -f -`,
        manifest,
      )
      await kubelet.until('a pod is admitted', async () => (await podsOf(name)).length > 0)
    })

  await t.test('kubernetes.yaml applies over that of release 0.5.0', async () => {
    await plane.addNamespace('released')
    await plane.run('kubectl -n released apply -f -', releasedManifest())
    const held = '{"spec":{"updateStrategy":{"rollingUpdate":{"partition":2}}}}'
    await plane.run(`kubectl -n released patch statefulset eastguard -p ${held}`)
    const changes = await plane.run('kubectl -n released apply -f deploy/kubernetes.yaml')
    assert.doesNotMatch(changes, / created/)
    assert.equal(await specOf('released', 'updateStrategy.rollingUpdate.partition'), '2')
  })

  await t.test('Helm takes over that cluster, and can change it afterwards', async () => {
    await plane.install('released', {}, '--take-ownership', '--server-side=false')
    await plane.install('released', { replicas: 4, tls, resources: { limits: { memory: '8Gi' } } })
    await kubelet.until('a fourth pod', async () => (await podsOf('released')).length === 4)
  })

  await t.test('the strategy changes to OnDelete and back', async () => {
    await plane.addNamespace('strategy')
    for (const namespace of ['released', 'strategy'])
      for (const strategy of ['RollingUpdate', 'OnDelete', 'RollingUpdate']) {
        await plane.install(namespace, { replicas: 4, update: { strategy } })
        assert.equal(await specOf(namespace, 'updateStrategy.type'), strategy)
      }
  })

  await t.test('scaling down needs exit code 6, or the name of the pod', async () => {
    await plane.addNamespace('shrink')
    await plane.install('shrink', { replicas: 5 })
    await kubelet.until(
      'the pods have volumes',
      async () => (await podsOf('shrink')).filter(({ spec }) => spec.nodeName).length === 5,
    )
    const exitedWith = (exitCode: number) =>
      plane.call('PATCH', '/api/v1/namespaces/shrink/pods/eastguard-4/status', {
        status: {
          containerStatuses: [{ name: 'broker', lastState: { terminated: { exitCode } } }],
        },
      })
    await exitedWith(1)
    await assert.rejects(plane.install('shrink', { replicas: 4 }), /would remove eastguard-4/)
    await exitedWith(6)
    await assert.rejects(plane.install('shrink', { replicas: 3 }), /would remove eastguard-3/)
    await plane.install('shrink', { replicas: 3, skipDecommission: ['eastguard-3'] })
  })

  await t.test(
    'an update is refused where it would stop two brokers that are catching up',
    async () => {
      await plane.addNamespace('behind')
      await plane.install('behind', {})
      await kubelet.until('three pods', async () => (await podsOf('behind')).length === 3)
      for (const [number, status] of ['True', 'False', 'False'].entries())
        await plane.call('PATCH', `/api/v1/namespaces/behind/pods/eastguard-${number}/status`, {
          status: {
            phase: 'Running',
            conditions: [{ type: 'Ready', status }],
            containerStatuses: [{ name: 'broker', state: { running: {} } }],
          },
        })
      await plane.run(
        'kubectl -n behind wait statefulset/eastguard --for=jsonpath={.status.readyReplicas}=1',
      )
      await plane.install('behind', {})
      // The control plane is older than 1.37, so a copy of the chart applies the rule to it too.
      const copy = join(plane.root, 'chart')
      cpSync(CHART, copy, { recursive: true })
      const checks = join(copy, 'templates/checks.yaml')
      writeFileSync(checks, readFileSync(checks, 'utf8').replace('>=1.37.0-0', '>=1.27.0-0'))
      const upgrade = `helm upgrade eastguard ${copy} -n behind`
      await assert.rejects(plane.run(upgrade), /would stop eastguard-1 and eastguard-2 together/)
      await plane.run(`${upgrade} --set update.partition=3`)
    },
  )

  await t.test('the volume size changes once the pods are orphaned', async () => {
    const uids = async () => (await podsOf('larger')).map(({ metadata }) => metadata.uid)
    const larger = { storage: { size: '200Gi' } }
    await plane.addNamespace('larger')
    await plane.install('larger', {})
    await kubelet.until('three pods', async () => (await uids()).length === 3)
    const before = await uids()
    await assert.rejects(plane.install('larger', larger), /Forbidden/)
    await plane.run('kubectl -n larger delete statefulset eastguard --cascade=orphan')
    await plane.install('larger', larger)
    await plane.run(
      'kubectl -n larger wait statefulset/eastguard --for=jsonpath={.status.updatedReplicas}=3 --timeout=5m',
    )
    assert.equal(await specOf('larger', 'volumeClaimTemplates..storage'), '200Gi')
    assert.deepEqual(await uids(), before)
  })

  await t.test('a first installation on one node can be corrected to one broker', async () => {
    const nodeSelector = { 'kubernetes.io/hostname': 'node-b1' }
    const values = { image: { tag: 'current' }, config: { metadata_shards: 8 }, nodeSelector }
    await plane.addNamespace('small')
    await plane.install('small', values)
    await kubelet.until('one broker starts', () => kubelet.running[0]?.program !== undefined)
    const skipDecommission = kubelet.running
      .map(({ pod }) => pod.metadata.name)
      .filter((name) => name !== 'eastguard-0')
    await plane.install('small', { ...values, replicas: 1, skipDecommission })
    await plane.deletePods('small', 'eastguard-0')
    await kubelet.until('it is ready', () => kubelet.running.some(({ isReady }) => isReady))
  })

  await t.test('pods spread over the zones, and restart while one is down', async () => {
    const values = { zones: { enabled: true } }
    const nodesOf = async () => (await podsOf('zones')).flatMap(({ spec }) => spec.nodeName ?? [])
    const scheduled = (count: number) =>
      kubelet.until(`${count} pods have a node`, async () => (await nodesOf()).length === count)
    await plane.addNamespace('zones')
    await plane.install('zones', values)
    await scheduled(3)
    const nodes = await plane.list<{ metadata: Metadata }>('/api/v1/nodes')
    const zoneOf = (node?: string) =>
      nodes.find(({ metadata }) => metadata.name === node)?.metadata.labels?.[ZONE_LABEL]
    assert.deepEqual(new Set((await nodesOf()).map(zoneOf)), new Set(['a', 'b', 'c']))

    await plane.install('zones', { ...values, replicas: 6 })
    await scheduled(6)
    await plane.run(
      `kubectl taint nodes -l ${ZONE_LABEL}=c node.kubernetes.io/unreachable:NoSchedule`,
    )
    const names = (await podsOf('zones'))
      .filter(({ spec }) => zoneOf(spec.nodeName) === 'c' || spec.nodeName === 'node-a1')
      .map(({ metadata }) => metadata.name)
    await plane.deletePods('zones', ...names)
    await scheduled(4)
  })
})
