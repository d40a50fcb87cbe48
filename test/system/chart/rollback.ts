// Rollbacks in the middle of a rollout, against the real StatefulSet controller. No broker runs:
// the test itself reports pods as ready, and confirms that they have stopped.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pause, within } from '../../support/time.ts'
import { ControlPlane } from './control-plane.ts'
import type { Pod } from './pod-runner.ts'
import { WAIT_MS } from './programs.ts'

const REFUSED = /could stop a broker while another is down/

interface Status {
  readonly observedGeneration: number
  readonly readyReplicas?: number
}

/** Each pod is shown as its image's tag, followed by `-` if it is not ready or `!` if it is stopping. */
class Pods {
  private readonly plane: ControlPlane
  private readonly namespace: string
  private readonly guard: boolean
  private readonly ready = new Set<string>()

  constructor(plane: ControlPlane, namespace: string, guard: boolean) {
    this.plane = plane
    this.namespace = namespace
    this.guard = guard
  }

  /** Revision 1 has the tag `a`, and its pods are ready. */
  async start(): Promise<this> {
    await this.plane.addNamespace(this.namespace)
    await this.install('a')
    await this.are('a- a- a-')
    for (const number of [0, 1, 2]) await this.setReady(number, true)
    await this.are('a a a')
    return this
  }

  install(tag: string, update: object = {}, ...flags: readonly string[]): Promise<string> {
    const values = { image: { tag }, update: { guard: this.guard, ...update } }
    return this.plane.install(this.namespace, values, ...flags)
  }

  run(line: string): Promise<string> {
    return this.plane.run(`${line} -n ${this.namespace}`)
  }

  /** Also waits until the StatefulSet's status is up to date. */
  async are(expected: string): Promise<void> {
    const path = `/apis/apps/v1/namespaces/${this.namespace}/statefulsets/eastguard`
    await within(WAIT_MS, `the pods are ${expected}`, async () => {
      const { metadata, status } = await this.plane.call<{
        metadata: { generation: number }
        status: Status
      }>('GET', path)
      const pods = await this.list()
      const shown = pods.map(({ metadata: { uid, deletionTimestamp }, spec }) => {
        const state = deletionTimestamp !== undefined ? '!' : this.ready.has(uid) ? '' : '-'
        return spec.containers[0].image.replace('eastguard:', '') + state
      })
      const ready = pods.filter((pod) => this.ready.has(pod.metadata.uid)).length
      const isCurrent =
        status.observedGeneration === metadata.generation && (status.readyReplicas ?? 0) === ready
      return (isCurrent && shown.join(' ') === expected) || pause(100).then(() => false)
    })
  }

  async setReady(number: number, isReady: boolean): Promise<void> {
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
    // The finalizer keeps a deleted pod until `replace`.
    await this.patch(number, '', { metadata: { finalizers: ['example.com/running'] } })
    const { metadata } = await this.patch(number, '/status', {
      status: { phase: 'Running', conditions },
    })
    if (isReady) this.ready.add(metadata.uid)
    else this.ready.delete(metadata.uid)
  }

  /** Ends a stopping pod. Once the pods are as expected, its successor may become ready. */
  async replace(number: number, expected: string, isReady: boolean): Promise<void> {
    await this.patch(number, '', { metadata: { finalizers: null } })
    await this.are(expected)
    await this.setReady(number, isReady)
  }

  private list(): Promise<readonly Pod[]> {
    return this.plane.list<Pod>(`/api/v1/namespaces/${this.namespace}/pods`)
  }

  private patch(number: number, part: string, change: object): Promise<Pod> {
    const path = `/api/v1/namespaces/${this.namespace}/pods/eastguard-${number}${part}`
    return this.plane.call<Pod>('PATCH', path, change)
  }
}

/** Takes the rollout of the tag `b` past its first pod. */
async function updateFirstPod(pods: Pods): Promise<void> {
  await pods.are('a a a!')
  await pods.replace(2, 'a a b-', true)
  await pods.are('a a! b')
}

test('a rollback in the middle of a rollout', async (t) => {
  await using plane = await ControlPlane.start()

  await t.test('stops a second pod without the guard', async () => {
    const pods = await new Pods(plane, 'unguarded', false).start()
    await pods.install('b')
    await updateFirstPod(pods)
    await pods.replace(1, 'a b- b', false)
    await pods.run('helm rollback eastguard 1')
    await pods.are('a b- b!')
  })

  await t.test('is refused with the guard, and the repair of the guide works', async () => {
    const pods = await new Pods(plane, 'stuck', true).start()
    await pods.install('b')
    await updateFirstPod(pods)
    await assert.rejects(pods.run('helm rollback eastguard 1'), REFUSED)
    await pods.replace(1, 'a b- b', false)
    await assert.rejects(pods.run('helm rollback eastguard 1'), REFUSED)
    await assert.rejects(pods.run('kubectl rollout undo statefulset/eastguard'), REFUSED)
    await assert.rejects(pods.run('kubectl rollout restart statefulset/eastguard'), REFUSED)
    await pods.install('a', { partition: 3 })
    await pods.are('a b- b')
    await assert.rejects(pods.run('helm rollback eastguard 1'), REFUSED)
    await pods.run('kubectl delete pod eastguard-1 --wait=false')
    await pods.replace(1, 'a a- b', true)
    await pods.are('a a b')
    await pods.install('a')
    await pods.are('a a b!')
  })

  await t.test('is refused when Helm starts it after a time-out', async () => {
    const pods = await new Pods(plane, 'automatic', true).start()
    const upgrade = pods.install('b', {}, '--rollback-on-failure', '--timeout=20s')
    await Promise.all([
      assert.rejects(upgrade, REFUSED),
      updateFirstPod(pods).then(() => pods.replace(1, 'a b- b', false)),
    ])
    await pods.are('a b- b')
    await pods.install('a', { strategy: 'OnDelete' })
  })

  await t.test('is allowed if the first pod fails, and after the rollout', async () => {
    const pods = await new Pods(plane, 'allowed', true).start()
    await pods.install('b')
    await pods.are('a a a!')
    await pods.replace(2, 'a a b-', false)
    await pods.run('helm rollback eastguard 1')
    await pods.are('a a b!')
    await pods.replace(2, 'a a a-', true)
    await pods.are('a a a')

    await pods.install('b')
    await updateFirstPod(pods)
    await pods.replace(1, 'a b- b', true)
    await pods.are('a! b b')
    await pods.replace(0, 'b- b b', true)
    await pods.are('b b b')
    await pods.run('helm rollback eastguard 1')
    await pods.are('b b b!')
  })

  await t.test('is refused while a pod that the rollout has not reached is down', async () => {
    const pods = await new Pods(plane, 'canary', true).start()
    await pods.install('b', { partition: 2 })
    await pods.are('a a a!')
    await pods.replace(2, 'a a b-', true)
    await pods.setReady(0, false)
    await pods.are('a- a b')
    await assert.rejects(pods.run('helm rollback eastguard 1'), REFUSED)
    await pods.setReady(0, true)
    await pods.are('a a b')
    await pods.run('helm rollback eastguard 1')
    await pods.are('a a b!')
  })
})

test('the guard refuses a rollback to fewer brokers, even to a revision that removed one', async () => {
  await using plane = await ControlPlane.start()
  const namespace = 'scaled'
  await plane.addNamespace(namespace)
  const update = { guard: true }
  // No pod gets a volume here, so helm upgrade may remove any.
  for (const replicas of [3, 4, 3, 4]) await plane.install(namespace, { replicas, update })
  for (const revision of [1, 3]) {
    const rollback = plane.run(`helm rollback eastguard ${revision} -n ${namespace}`)
    await assert.rejects(rollback, /would remove brokers that may hold data/)
  }
})
