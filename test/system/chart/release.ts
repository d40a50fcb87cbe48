// What an operator sees of the release `eastguard` in one namespace.

import assert from 'node:assert/strict'
import { type ControlPlane, type Metadata, ZONE_LABEL } from './control-plane.ts'
import type { Kubelet } from './kubelet.ts'

export interface Broker {
  readonly node_number: number
  readonly display_name: string
  readonly state: string
  readonly host_label: string
  readonly rack_label: string
}

interface StatefulSet {
  readonly metadata: { generation: number }
  readonly spec: { replicas: number }
  readonly status: { observedGeneration: number; updateRevision: string }
}

export class Release {
  private readonly plane: ControlPlane
  private readonly kubelet: Kubelet
  private readonly namespace: string

  constructor(plane: ControlPlane, kubelet: Kubelet, namespace: string) {
    this.plane = plane
    this.kubelet = kubelet
    this.namespace = namespace
  }

  kubectl(line: string, input = ''): Promise<string> {
    return this.plane.run(`kubectl -n ${this.namespace} ${line}`, input)
  }

  cli(line: string): Promise<string> {
    const login = '--user admin --password-file /etc/eastguard/admin-password'
    return this.kubelet.runner('eastguard-0').exec(`eg-cli ${login} ${line}`)
  }

  /** Waits until every pod is ready and of the latest revision, and the cluster has settled. */
  async rolledOut(): Promise<void> {
    const path = `/apis/apps/v1/namespaces/${this.namespace}/statefulsets/eastguard`
    await this.kubelet.until('the rollout ends', async () => {
      const { metadata, spec, status } = await this.plane.call<StatefulSet>('GET', path)
      const { running } = this.kubelet
      for (const { program } of running) assert.ok(!program?.child.exitCode, program?.errors)
      return (
        status.observedGeneration === metadata.generation &&
        running.length === spec.replicas &&
        running.every(
          ({ isReady, pod }) =>
            isReady && pod.metadata.labels?.['controller-revision-hash'] === status.updateRevision,
        )
      )
    })
    for (const { program } of this.kubelet.running)
      assert.doesNotMatch(program?.errors ?? '', /EASTGUARD_/, 'the broker knows every variable')
    await this.cli('describe-cluster --wait 120')
  }

  /** Waits until the API server has the exit code of the pod's broker. */
  exited(name: string, code: number): Promise<void> {
    const line = `get pod ${name} --ignore-not-found -o jsonpath={..terminated.exitCode}`
    return this.kubelet.until(`${name} exits`, async () => (await this.kubectl(line)) === `${code}`)
  }

  async brokers(): Promise<readonly Broker[]> {
    return (JSON.parse(await this.cli('describe-cluster --json')) as { brokers: Broker[] }).brokers
  }

  async checkZones(): Promise<void> {
    const nodes = await this.plane.list<{ metadata: Metadata }>('/api/v1/nodes')
    const zones = new Map(
      nodes.map(({ metadata }) => [metadata.name, metadata.labels?.[ZONE_LABEL]]),
    )
    const alive = (await this.brokers()).filter(({ state }) => state === 'alive')
    for (const { host_label, rack_label } of alive) assert.equal(rack_label, zones.get(host_label))
    assert.equal(new Set(alive.map(({ rack_label }) => rack_label)).size, 3)
    assert.match(await this.cli('describe-cluster'), /any one zone/)
  }
}
