// Two NestJS services of two processes each, on three brokers with TLS and logins. Their users have
// only the grants that the reference names.

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { groupGrant, topicGrant } from '../../support/access.ts'
import { ADMIN, Deployment, loginAs } from '../../support/deployment.ts'
import { PASSWORD } from '../../support/secure-config.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { pause, within } from '../../support/time.ts'
import type { Entry } from './service-main.ts'

const MAIN = fileURLToPath(new URL('service-main.js', import.meta.url))
const TOPICS = ['orders.placed', 'billing.quote', 'replies.shop']
const GRANTS = {
  shop: [
    topicGrant('produce', 'orders.placed'),
    topicGrant('produce', 'billing.quote'),
    topicGrant('consume', 'replies.shop'),
  ],
  billing: [
    topicGrant('consume', 'orders.placed'),
    topicGrant('consume', 'billing.quote'),
    topicGrant('produce', 'replies.*'),
    groupGrant('consume', 'billing'),
    groupGrant('consume', 'billing.requests'),
  ],
}
const WAIT_MS = 60_000
const STEADY_MS = 1500

class Services {
  private readonly file = join(tempDir('nestjs'), 'history.jsonl')
  private readonly processes = new Map<string, ChildProcess>()
  private readonly seeds: readonly string[]
  private readonly history: Entry[] = []
  private readBytes = 0
  output = ''

  constructor(seeds: readonly string[]) {
    this.seeds = seeds
    writeFileSync(this.file, '')
  }

  entries(kind: Entry['kind']): Entry[] {
    const added = readFileSync(this.file).subarray(this.readBytes)
    const whole = added.subarray(0, added.lastIndexOf('\n') + 1)
    this.readBytes += whole.length
    for (const line of whole.toString().split('\n').slice(0, -1))
      this.history.push(JSON.parse(line))
    return this.history.filter((entry) => entry.kind === kind)
  }

  /** An instance's name is that of its service, a dash and a number. */
  spawn(instance: string): ChildProcess {
    const env = { ...process.env, NO_COLOR: '1', ...loginAs(instance.replace(/-.*/, '')).env }
    const child = spawn(process.execPath, [MAIN, instance, this.seeds.join(), this.file], { env })
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => (this.output += `${instance}: ${text}`))
    this.processes.set(instance, child)
    return child
  }

  async start(instance: string): Promise<void> {
    this.spawn(instance)
    await this.until(() => this.entries('ready').some((entry) => entry.instance === instance))
  }

  async stop(instance: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const child = this.processes.get(instance) ?? assert.fail(instance)
    assert.ok(child.kill(signal), this.output)
    assert.deepEqual(await once(child, 'exit'), [null, signal], this.output)
  }

  /** Waits until every call so far has had its effect, and then lets the load run a little. */
  async settle(): Promise<void> {
    const calls = this.entries('asked').map(({ id }) => id)
    const hasAll = (kind: Entry['kind']): boolean => {
      const ids = new Set(this.entries(kind).map(({ id }) => id))
      return calls.every((id) => ids.has(id))
    }
    await this.until(() => {
      assert.deepEqual(this.entries('failed'), [], this.output)
      return hasAll('answered') && hasAll('handled')
    })
    await pause(STEADY_MS)
  }

  private until(holds: () => boolean): Promise<unknown> {
    return within(WAIT_MS, () => `${String(holds)}\n${this.output}`, holds, 200)
  }

  [Symbol.dispose](): void {
    for (const child of this.processes.values()) child.kill('SIGKILL')
  }
}

test('NestJS services lose no event or reply when brokers are killed and they are deployed', async (t) => {
  const deployment = new Deployment()
  await using cluster = await startCluster({
    client: ADMIN,
    config: (index) => deployment.configOf(index),
  })
  await using client = new EastGuard({ ...ADMIN, seeds: cluster.seeds })
  for (const topic of TOPICS) await client.admin().createTopic(topic)
  for (const [user, grants] of Object.entries(GRANTS)) {
    await client.access().createUser(user, PASSWORD)
    await client.access().grant(user, grants)
  }
  using services = new Services(cluster.seeds)
  for (const service of ['billing', 'shop'])
    await Promise.all([1, 2].map((n) => services.start(`${service}-${n}`)))
  await services.settle()

  const phases: { name: string; fromMs: number; toMs: number }[] = []
  const phase = async (name: string, action: () => Promise<unknown>): Promise<void> => {
    const fromMs = Date.now()
    await action()
    await pause(STEADY_MS)
    await services.settle()
    phases.push({ name, fromMs, toMs: Date.now() })
  }
  await phase('no fault', async () => {})
  await phase('a rolling deploy', async () => {
    for (const service of ['billing', 'shop'])
      for (const n of [1, 2]) {
        await services.start(`${service}-${n + 2}`)
        await services.stop(`${service}-${n}`)
      }
  })
  const handledOnce = services.entries('handled').map(({ id }) => id)
  assert.equal(new Set(handledOnce).size, handledOnce.length, 'a deploy has repeated an event')
  for (const broker of cluster.brokers) {
    await phase(`kill -9 of ${broker.name}`, () => broker.kill())
    await phase('its restart', async () => {
      await broker.restart()
      await cluster.healthy()
    })
  }
  await phase('kill -9 of a service', () => services.stop('billing-3', 'SIGKILL'))
  for (const instance of ['shop-3', 'shop-4']) await services.stop(instance)
  await services.settle()

  checkHistory(services)
  for (const { name, fromMs, toMs } of phases)
    t.diagnostic(`${name}: ${replyTimes(services, fromMs, toMs)}`)
  t.diagnostic(`${services.entries('asked').length} events, and as many requests`)
  const groups = (await client.admin().listGroups()).map(({ group }) => group)
  assert.deepEqual(groups.sort(), ['billing', 'billing.requests'])

  // No dead-letter topic and no listener: the process must not live on without its workers.
  await client.producer().send({ topic: 'orders.placed', value: '"poison"' })
  await within(WAIT_MS, 'the end of billing', () =>
    /Error: a poison event[^]*Node\.js v/.test(services.output),
  )

  for (const grant of [topicGrant('consume', 'billing.quote'), groupGrant('consume', 'billing')]) {
    await client.access().revoke('billing', [grant])
    services.output = ''
    assert.deepEqual(await once(services.spawn('billing-5'), 'close'), [1, null])
    assert.match(services.output, /NOT_AUTHORIZED/)
    await client.access().grant('billing', [grant])
  }
})

function checkHistory(services: Services): void {
  const idsOf = (kind: Entry['kind']): string[] =>
    services
      .entries(kind)
      .map(({ id }) => id)
      .sort()
  assert.deepEqual(services.entries('failed'), [])
  assert.deepEqual(idsOf('stored'), idsOf('emitted'))
  assert.deepEqual([...new Set(idsOf('handled'))], idsOf('emitted'))
  assert.deepEqual(idsOf('answered'), idsOf('asked'))
  for (const { id, detail } of services.entries('answered')) assert.equal(detail, `for ${id}`)
  // A crash may repeat events, but none may overtake an earlier one of its key.
  const newest = new Map<string | undefined, number>()
  for (const { id, detail: key } of services.entries('handled')) {
    const number = Number(id.split('/')[1])
    assert.ok(number <= (newest.get(key) ?? 0) + 10, `${id} is out of order`)
    newest.set(key, Math.max(number, newest.get(key) ?? 0))
  }
}

/** Of the requests that were sent in this time. */
function replyTimes(services: Services, fromMs: number, toMs: number): string {
  const answeredAt = new Map(services.entries('answered').map(({ id, atMs }) => [id, atMs]))
  const waits = services
    .entries('asked')
    .filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
    .map(({ id, atMs }) => (answeredAt.get(id) ?? Infinity) - atMs)
    .sort((a, b) => a - b)
  return `the median reply took ${waits[waits.length >> 1]} ms, and the slowest ${waits.at(-1)} ms`
}
