// A cluster whose store can fail single requests, and what the tests of damaged objects share.

import assert from 'node:assert/strict'
import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import { type ObjectFault, ObjectStoreError } from '../../../src/ports/object-store.ts'
import { StoreCluster, TIERED, withStore } from './support.ts'

export const SCRUBBED = { scrub: { intervalMs: 2000, bytesPerSecond: 1e9 } }

export class DamageCluster extends StoreCluster {
  faultOf: (operation: 'get' | 'put', key: string) => ObjectFault | undefined = () => undefined
  /** The keys of all requests, in order. */
  readonly requests = { get: [] as string[], put: [] as string[] }

  constructor() {
    super()
    const connect = this.store.connect.bind(this.store)
    const pass = <T>(operation: 'get' | 'put', key: string, send: () => Promise<T>): Promise<T> => {
      this.requests[operation].push(key)
      const fault = this.faultOf(operation, key)
      return fault === undefined ? send() : Promise.reject(new ObjectStoreError(fault, 'refused'))
    }
    this.store.connect = (clock) => {
      const connection = connect(clock)
      const [get, put] = [connection.get.bind(connection), connection.put.bind(connection)]
      connection.get = (key, range) => pass('get', key, () => get(key, range))
      connection.put = (key, bytes, options) => pass('put', key, () => put(key, bytes, options))
      return connection
    }
  }

  /** Creates the topic `t`, with uploaded segments that keep their replicas. Returns the values. */
  async uploaded(segments: number, policy: Partial<TopicPolicy> = {}): Promise<string[]> {
    const admin = this.admin.admin()
    await admin.createTopic('t', { policy: { ...TIERED, localRetentionMs: -1, ...policy } })
    const values = await this.write('t', segments)
    await this.until(
      'uploaded',
      async () => (await admin.describeRemoteStorage('t')).uploadedSegments === segments,
    )
    return values
  }

  async offload(segments: number): Promise<void> {
    await this.admin.admin().alterTopic('t', { localRetentionMs: 0 })
    await this.offloaded('t', segments)
    await this.until('the files are gone', () => this.segmentFiles('t').length === 0)
  }

  /** The first object of a segment with this name. */
  object(name: 'index' | '000000'): string {
    return this.store.keys('segments/').find((key) => key.endsWith(name)) ?? assert.fail(name)
  }

  async isAlerting(): Promise<boolean> {
    return (await this.admin.admin().listAlerts()).some(({ name }) => name === 'ObjectDamaged')
  }

  async cleared(): Promise<void> {
    await this.until('no mark is left', () => this.store.keys('damaged/').length === 0)
    await this.until('the alert clears', async () => !(await this.isAlerting()))
  }
}

export function withDamage(
  run: (cluster: DamageCluster) => Promise<void>,
  changes: Partial<ObjectStoreSettings> = {},
): Promise<void> {
  const cluster = new DamageCluster()
  return withStore(() => run(cluster), changes, cluster)
}
