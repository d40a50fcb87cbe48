// An HTTP client for brokers in virtual time. It checks every result against its OpenAPI schema.

import assert from 'node:assert/strict'
import { EMPTY, fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import { ROUTES } from '../../../../src/listeners/http/routes.ts'
import type { ApiError, ApiTopic } from '../../../../src/model/http-api.ts'
import type { HttpRequest, HttpResponse } from '../../../../src/ports/http.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { PASSWORD } from '../../../support/access.ts'
import { unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate, type TestSetup } from '../../../support/simulate.ts'

interface Reply<T> {
  readonly status: number
  /** 'ok' or the error code. */
  readonly outcome: string
  readonly body: T & { readonly error?: ApiError }
}

export class HttpClient {
  private readonly cluster: Cluster
  private readonly given: Partial<HttpRequest>
  private readonly broker: number

  constructor(cluster: Cluster, given: Partial<HttpRequest> = {}, broker: number = 0) {
    this.cluster = cluster
    this.given = given
    this.broker = broker
  }

  /** `line` is a method and a URL. A string body is sent as it is. */
  async open(line: string, body?: unknown): Promise<HttpResponse & { close(): void }> {
    const [method = '', target = ''] = line.split(' ')
    const { pathname, searchParams } = new URL(target, 'http://localhost')
    let close = (): void => {}
    const address = this.cluster.broker(this.broker).http ?? assert.fail('no HTTP port')
    const response = await this.cluster.world.network.request(address, {
      method,
      path: decodeURIComponent(pathname),
      rawPath: pathname,
      query: Object.fromEntries(searchParams),
      remote: { host: 'browser', port: 1 },
      closed: new Promise((resolve) => {
        close = resolve
      }),
      transfers: () => [],
      disconnect: () => close(),
      readBody: async () => utf8(typeof body === 'string' ? body : JSON.stringify(body)),
      ...this.given,
      headers: { host: 'localhost', 'content-type': 'application/json', ...this.given.headers },
    })
    return { ...response, close }
  }

  async send<T>(line: string, sent?: unknown): Promise<Reply<T>> {
    const response = await this.open(line, sent)
    const { status, body: text } = response
    const body = JSON.parse(
      typeof text === 'string'
        ? text
        : text instanceof Uint8Array
          ? fromUtf8(text)
          : await nextEvent(response),
    ) as Reply<T>['body']
    response.close()
    const route = ROUTES.find(({ method, path }) =>
      new RegExp(`^${method} ${path.replace(/:\w+/g, '[^/]+')}(\\?|$)`).test(line),
    )
    if (status < 300 && route) assert.deepEqual(route.response.parse(body), body)
    return { status, body, outcome: body.error?.code ?? 'ok' }
  }

  async ok<T>(line: string, sent?: unknown): Promise<T> {
    const { status, body } = await this.send<T>(line, sent)
    assert.equal(status, 200, JSON.stringify(body))
    return body
  }

  createTopic(name: string, policy?: object): Promise<ApiTopic> {
    return this.ok('POST /v1/topics', { name, policy })
  }
}

/** Three brokers whose metadata has settled. */
export const HTTP_CLUSTER: TestSetup = { ...unsecured(3, WITH_HTTP), warmUpMs: 10_000 }

/** Runs on one broker. */
export function withHttp(
  body: (http: HttpClient, cluster: Cluster) => Promise<void>,
): Promise<void> {
  return simulate(unsecured(1, WITH_HTTP), (cluster) => body(new HttpClient(cluster), cluster))
}

/** Logs in with a password, over TLS. */
export function httpAs(
  cluster: Cluster,
  user: string,
  password: string = PASSWORD,
  broker: number = 0,
): HttpClient {
  const authorization = `Basic ${btoa(`${user}:${password}`)}`
  return new HttpClient(cluster, { tls: {}, headers: { authorization } }, broker)
}

/** Sends a bearer token, over TLS. */
export function httpWithToken(cluster: Cluster, token: string): HttpClient {
  return new HttpClient(cluster, { tls: {}, headers: { authorization: `Bearer ${token}` } })
}

/** The data of the next server-sent event, or the next JSON line. */
export async function nextEvent({ body }: HttpResponse): Promise<string> {
  const next = await (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]().next()
  return (
    /^(?:data: )?(\{.*)$/m.exec(fromUtf8(next.value ?? EMPTY))?.[1] ??
    assert.fail('the stream has ended')
  )
}
