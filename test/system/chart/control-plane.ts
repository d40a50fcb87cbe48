// etcd and the real API server, scheduler and controllers, with six nodes in three zones.

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Issued, issue } from '../../support/certificates.ts'
import { pause, within } from '../../support/time.ts'
import { CHART, Program, send, WAIT_MS } from './programs.ts'

export const ISSUER = 'https://kubernetes.default.svc'
export const ZONE_LABEL = 'topology.kubernetes.io/zone'
export const PASSWORD = 'a-password-for-this-test-only'
const SERVER = 'https://127.0.0.1'
const TOKEN = 'a-token-for-this-test-only'
const CONTROLLERS =
  'statefulset,job,disruption,serviceaccount,root-ca-cert-publisher,garbagecollector,pvc-protection,persistentvolume-binder'

export interface Metadata {
  readonly name: string
  readonly namespace: string
  readonly uid: string
  readonly deletionTimestamp?: string
  readonly labels?: Record<string, string>
  readonly annotations?: Record<string, string>
}

/** Stands in for a kind of the Prometheus Operator, and accepts any fields. */
function customResource(kind: string): object {
  const plural = `${kind.toLowerCase()}s`
  const schema = {
    openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
  }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.monitoring.coreos.com` },
    spec: {
      group: 'monitoring.coreos.com',
      scope: 'Namespaced',
      names: { kind, plural },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  }
}

export class ControlPlane implements AsyncDisposable {
  readonly root: string = mkdtempSync(join(tmpdir(), 'eg-chart-'))
  readonly kubeconfig: string = join(this.root, 'kubeconfig')
  readonly authority: Issued
  private readonly servers: Program[] = []

  private constructor(authority: Issued) {
    this.authority = authority
  }

  static async start(featureGates = ''): Promise<ControlPlane> {
    const plane = new ControlPlane(await issue({ name: 'test authority' }))
    try {
      await plane.startServers(featureGates)
      await plane.populate()
    } catch (error) {
      await plane[Symbol.asyncDispose]()
      throw error
    }
    return plane
  }

  private async startServers(featureGates: string): Promise<void> {
    const hosts = ['127.0.0.1', 'kubernetes.default.svc']
    const { cert, key } = await issue({ name: 'api', issuer: this.authority, hosts })
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const signer = this.file(
      'signer.key',
      String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    )
    const ca = this.file('ca.crt', this.authority.cert)
    this.file('kubeconfig', {
      'current-context': 'test',
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      clusters: [{ name: 'test', cluster: { server: SERVER, 'certificate-authority': ca } }],
      users: [{ name: 'test', user: { token: TOKEN } }],
    })
    const etcd = 'http://127.0.0.1:2379'
    this.serve('etcd', {
      'data-dir': join(this.root, 'etcd'),
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': 'http://127.0.0.1:2380',
    })
    this.serve('kube-apiserver', {
      'feature-gates': featureGates,
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': '443',
      'endpoint-reconciler-type': 'none',
      'service-cluster-ip-range': '127.96.0.0/16',
      'tls-cert-file': this.file('api.crt', cert),
      'tls-private-key-file': this.file('api.key', key),
      'token-auth-file': this.file('tokens', `${TOKEN},test,test,system:masters`),
      'authorization-mode': 'RBAC',
      'service-account-issuer': ISSUER,
      'service-account-key-file': signer,
      'service-account-signing-key-file': signer,
      'disable-admission-plugins': 'TaintNodesByCondition',
    })
    await within(WAIT_MS, 'the API server starts', async () => {
      for (const { child, errors } of this.servers) assert.equal(child.exitCode, null, errors)
      return (await this.request('GET', '/readyz')).status === 200
    })
    const common = { kubeconfig: this.kubeconfig, 'secure-port': '0', 'leader-elect': 'false' }
    this.serve('kube-scheduler', common)
    this.serve('kube-controller-manager', {
      ...common,
      'feature-gates': featureGates,
      controllers: CONTROLLERS,
      'root-ca-file': ca,
    })
  }

  private async populate(): Promise<void> {
    for (const zone of ['a', 'b', 'c'])
      for (const number of [1, 2]) await this.addNode(`node-${zone}${number}`, zone)
    await this.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
      metadata: {
        name: 'local',
        annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' },
      },
      provisioner: 'example.com/local',
      volumeBindingMode: 'WaitForFirstConsumer',
    })
    const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
    for (const kind of ['PodMonitor', 'PrometheusRule'])
      await this.call('POST', definitions, customResource(kind))
  }

  private serve(program: string, flags: Record<string, string>): void {
    const words = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    this.servers.push(new Program([program, ...words], {}))
  }

  /** Returns the path. */
  file(name: string, content: string | object): string {
    const path = join(this.root, name)
    writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
    return path
  }

  request(method: string, path: string, body?: object): ReturnType<typeof send> {
    const type = method === 'PATCH' ? 'merge-patch+json' : 'json'
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': `application/${type}` }
    const options = { method, headers, ca: this.authority.cert }
    return send(SERVER + path, options, body && JSON.stringify(body))
  }

  async call<Result>(method: string, path: string, content?: object): Promise<Result> {
    const { status, body } = await this.request(method, path, content)
    assert.ok(status >= 200 && status < 300, `${method} ${path}: ${body}`)
    return JSON.parse(body) as Result
  }

  async list<Item>(path: string): Promise<readonly Item[]> {
    return (await this.call<{ items: Item[] }>('GET', path)).items
  }

  async addNode(name: string, zone: string): Promise<void> {
    await this.call('POST', '/api/v1/nodes', {
      metadata: { name, labels: { 'kubernetes.io/hostname': name, [ZONE_LABEL]: zone } },
      status: { allocatable: { cpu: '64', memory: '256Gi', pods: '100' } },
    })
  }

  /** It admits only restricted pods, and has the Secret of the installation guide. */
  async addNamespace(name: string): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await this.call('POST', '/api/v1/namespaces', { metadata: { name, labels } })
    const keys = { 'cluster-key': 'a-key-for-this-test-only', 'admin-password': PASSWORD }
    await this.addSecret(name, 'eastguard', keys)
  }

  async addSecret(namespace: string, name: string, stringData: object): Promise<void> {
    const secret = { metadata: { name }, stringData }
    await this.call('POST', `/api/v1/namespaces/${namespace}/secrets`, secret)
  }

  /** Runs kubectl or helm. The line is split at spaces. */
  run(line: string, input = ''): Promise<string> {
    const env = { KUBECONFIG: this.kubeconfig, HOME: this.root }
    return new Program(line.split(' '), env, input).result()
  }

  /** kubectl's own wait can miss that a pod was replaced by one of its name, and then never ends. */
  async deletePods(namespace: string, ...names: readonly string[]): Promise<void> {
    const uids = async (): Promise<string[]> =>
      (await this.list<{ metadata: Metadata }>(`/api/v1/namespaces/${namespace}/pods`))
        .filter(({ metadata }) => names.includes(metadata.name))
        .map(({ metadata }) => metadata.uid)
    const old = await uids()
    await this.run(`kubectl -n ${namespace} delete pod ${names.join(' ')} --wait=false`)
    await within(WAIT_MS, 'the pods are deleted', async () => {
      await pause(200)
      return !(await uids()).some((uid) => old.includes(uid))
    })
  }

  /** Installs or upgrades the release `eastguard`. */
  install(namespace: string, values: object, ...flags: readonly string[]): Promise<string> {
    const line = `helm upgrade --install eastguard ${CHART} -n ${namespace} -f -`
    return this.run([line, ...flags].join(' '), JSON.stringify(values))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()))
    rmSync(this.root, { recursive: true })
  }
}
