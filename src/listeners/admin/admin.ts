// Health, readiness and metrics over HTTP.
//
//   /healthz            200 while the process runs
//   /readyz             200 when requests are taken; 503 while starting or stopping
//   /readyz/caught-up   the same, once the broker has its votes and copies
//   /readyz/connected   the same as /readyz, but 503 while the broker reaches no quorum or has a broken link
//   /metrics            the Prometheus text format

import { utf8 } from '../../base/bytes.ts'
import type { MemoryBudget } from '../../broker/api.ts'
import type { Http, HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Address, Listener } from '../../ports/streams.ts'
import { memoryOfRequest } from '../common/http-memory.ts'

const PATHS = ['/healthz', '/readyz', '/readyz/caught-up', '/readyz/connected', '/metrics']
const CUT_OFF =
  'the broker reaches no metadata quorum: it is cut off from the other brokers, or they are down'
const BROKEN_LINK = 'the broker is excluded, because its link to another broker is broken'

export interface AdminState {
  /** Serves all other paths. Undefined unless `http_api` is on. */
  readonly httpApi?: { handle(request: HttpRequest): Promise<HttpResponse> } | undefined
  readonly metrics: Metrics
  readonly memory: MemoryBudget
  /** The reason the broker is not ready, or undefined if it is. */
  notReady(): string | undefined
  /** What a ready broker still waits for, or undefined if it has caught up. */
  notCaughtUp(): string | undefined
  isCutOff(): boolean
  /** Whether writes go on without this broker because it cannot reach the brokers that take them. */
  hasBrokenLink(): boolean
}

export function serveAdmin(http: Http, address: Address, state: AdminState): Promise<Listener> {
  // These exist from the first moment, unlike the metrics that need a quorum.
  state.metrics.gauge('eastguard_ready', '1 while /readyz answers 200', () =>
    Number(state.notReady() === undefined),
  )
  state.metrics.gauge('eastguard_caught_up', '1 while /readyz/caught-up answers 200', () =>
    Number((state.notReady() ?? state.notCaughtUp()) === undefined),
  )
  state.metrics.gauge('eastguard_connected', '1 while /readyz/connected answers 200', () =>
    Number(notConnected(state) === undefined),
  )
  return http.serve(address, (request) => answer(state, request))
}

function notConnected(state: AdminState): string | undefined {
  const fault = state.isCutOff() ? CUT_OFF : state.hasBrokenLink() ? BROKEN_LINK : undefined
  return state.notReady() ?? fault
}

async function answer(state: AdminState, request: HttpRequest): Promise<HttpResponse> {
  if (state.httpApi && !PATHS.includes(request.path)) return state.httpApi.handle(request)
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    return text(405, 'only GET and HEAD are supported\n')
  }
  switch (request.path) {
    case '/healthz':
      return text(200, 'ok\n')
    case '/readyz': {
      const reason = state.notReady()
      return reason === undefined ? text(200, 'ready\n') : text(503, `${reason}\n`)
    }
    case '/readyz/caught-up': {
      const reason = state.notReady() ?? state.notCaughtUp()
      return reason === undefined ? text(200, 'caught up\n') : text(503, `${reason}\n`)
    }
    case '/readyz/connected': {
      const reason = notConnected(state)
      return reason === undefined ? text(200, 'connected\n') : text(503, `${reason}\n`)
    }
    case '/metrics':
      return {
        status: 200,
        contentType: 'text/plain; version=0.0.4; charset=utf-8',
        body: await renderMetrics(state, request),
      }
    default:
      return text(
        404,
        'not found; try /healthz, /readyz or /metrics, or set http_api to true for the console\n',
      )
  }
}

function renderMetrics({ metrics, memory }: AdminState, request: HttpRequest): Promise<Uint8Array> {
  const client = memoryOfRequest(memory, request)
  return client.buildResponse('encode', client.lastingCharge('responses'), async () =>
    utf8(await metrics.render()),
  )
}

function text(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain; charset=utf-8', body }
}
