// Senders that race with the same records, two through the SDK and two over HTTPS. A record's id is
// its version, so all keys share a few ids. Keys are short-lived, so that some end during each fault.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { EastGuard, EastGuardError } from '../../../../src/index.ts'
import type { ApiProduced } from '../../../../src/model/http-api.ts'
import { CA, SERVICE } from '../../../support/deployment.ts'
import { numbers } from '../../../support/groups/records.ts'
import type { LocalBroker, LocalCluster } from '../../../support/local-cluster.ts'
import { pause, within } from '../../../support/time.ts'
import type { Placed } from './history.ts'

const VERSIONS = 5
const KEYS = 3
const STEP_MS = 300
const HTTP_TIMEOUT_MS = 5000
const ACKNOWLEDGED_MS = 120_000

type Records = readonly { readonly key: string; readonly value: string }[]
type Places = readonly Omit<Placed, 'value'>[]
/** Resolves with undefined if the records must be sent again. */
type Send = (records: Records, id: string) => Promise<Places | undefined>

export class Senders {
  readonly acknowledged: Placed[] = []
  readonly failures: string[] = []
  private readonly loops: Promise<unknown>[]
  private isStopped = false

  constructor({ seeds, brokers }: LocalCluster, topic: string) {
    this.loops = numbers(2)
      .flatMap((first) => {
        let turn = first
        const overHttp: Send = (records, id) =>
          post(brokers[turn++ % brokers.length] as LocalBroker, topic, records, id)
        return [this.produce(seeds, topic), this.keepSending('http', overHttp)]
      })
      .map((loop) =>
        loop.catch((error: unknown) => this.failures.push(`a sender failed: ${String(error)}`)),
      )
  }

  async stop(): Promise<void> {
    this.isStopped = true
    await Promise.all(this.loops)
  }

  private async produce(seeds: readonly string[], topic: string): Promise<void> {
    await using client = new EastGuard({ ...SERVICE, seeds })
    const producer = client.producer()
    await this.keepSending('sdk', (records, deduplicationId) =>
      producer
        .sendBatch(records.map((record) => ({ topic, deduplicationId, ...record })))
        .catch((error: unknown) => {
          if (error instanceof EastGuardError && error.retriable) return undefined
          throw error
        }),
    )
  }

  /** Each step also repeats one from long before, whose ids have been through the faults since. */
  private async keepSending(prefix: string, send: Send): Promise<void> {
    for (let newest = 0; !this.isStopped; newest++) {
      for (const step of [newest, newest >> 1]) {
        const id = `${step % VERSIONS}`
        const records = numbers(KEYS).map((n) => {
          const key = `${prefix}-${Math.floor(step / VERSIONS)}-${n}`
          return { key, value: `${key}/${id}` }
        })
        const places = await within(ACKNOWLEDGED_MS, `${prefix} is acknowledged`, () =>
          send(records, id),
        )
        for (const [n, { value }] of records.entries()) {
          const { partition = -1, offset = -1 } = places[n] ?? {}
          this.acknowledged.push({ value, partition, offset })
        }
      }
      await pause(STEP_MS)
    }
  }
}

async function post(
  broker: LocalBroker,
  topic: string,
  records: Records,
  id: string,
): ReturnType<Send> {
  const { user, password } = SERVICE.credentials
  const sent = request(
    `https://${broker.place.host}:${broker.httpPort}/v1/topics/${topic}/records`,
    {
      method: 'POST',
      ca: CA,
      auth: `${user}:${password}`,
      headers: { 'content-type': 'application/json', 'idempotency-key': id },
      signal: AbortSignal.timeout(HTTP_TIMEOUT_MS),
    },
  )
  sent.on('error', () => {}).end(JSON.stringify({ records }))
  let status: number | undefined
  let body: string
  try {
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    status = response.statusCode
    body = await text(response)
  } catch {
    return undefined
  }
  if (status === 200) return (JSON.parse(body) as ApiProduced).results
  if (status === 503) return undefined
  throw new Error(`status ${status}: ${body}`)
}
