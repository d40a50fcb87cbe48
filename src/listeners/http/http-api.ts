// Serves the JSON API and the console's files on the admin port. Each request has its own login.

import { Buffer } from 'node:buffer'
import { addRoute, createRouter, findRoute } from 'rou3'
import { DecompressionBudget } from '../../base/compression/budget.ts'
import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import {
  type BrokerApi,
  type Login,
  type RequestContext,
  requestContext,
  toEastGuardError,
} from '../../broker/api.ts'
import type { HttpRequest, HttpResponse } from '../../ports/http.ts'
import { checkHost, checkOrigin, SECURITY_HEADERS } from './browser-guards.ts'
import { openApiDocument } from './openapi.ts'
import { errorResponse, HttpError, json } from './responses.ts'
import type { HttpApiPorts, Route } from './route.ts'
import { ROUTES } from './routes.ts'

/** Both are below the port's connection limit, which leaves room for health probes. */
const REQUESTS_MAX = 128
const STREAMS_MAX = 64

const CONSOLE_FILES = new Map([
  ['/', 'text/html; charset=utf-8'],
  ['/main.js', 'text/javascript; charset=utf-8'],
  ['/style.css', 'text/css; charset=utf-8'],
  ['/icon.svg', 'image/svg+xml'],
])

export interface HttpApiSettings {
  /** Accepted Host names, besides localhost and IP addresses. */
  readonly allowedHosts: readonly string[]
  readConsoleFile(name: string): Promise<Uint8Array>
}

export class HttpApi {
  private readonly ports: HttpApiPorts
  private readonly settings: HttpApiSettings
  private readonly router = createRouter<Route>()
  private readonly decompression = new DecompressionBudget()
  private readonly active = new Map<AbortController, Route>()
  private api: BrokerApi | undefined
  private document: HttpResponse | undefined
  private onIdle: (() => void) | undefined

  constructor(ports: HttpApiPorts, settings: HttpApiSettings) {
    this.ports = ports
    this.settings = settings
    for (const route of ROUTES) addRoute(this.router, route.method, route.path, route)
  }

  open(api: BrokerApi): void {
    this.api = api
  }

  /** Ends reads at once and gives other requests `withinMs` to finish. */
  async stop(withinMs: number): Promise<void> {
    this.api = undefined
    if (this.active.size === 0) return
    const stopped = new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
    for (const controller of this.active.keys()) controller.abort(stopped)
    const idle = new Promise<void>((resolve) => {
      this.onIdle = resolve
    })
    await waitAtMost(this.ports.clock, withinMs, idle)
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const response = await this.dispatch(request).catch((thrown: unknown) => {
      const error = toEastGuardError(thrown)
      if (error.code === 'INTERNAL') {
        this.ports.log.error('an HTTP request failed', {
          path: request.rawPath,
          error: error.message,
        })
      }
      return errorResponse(error)
    })
    return { ...response, headers: { ...SECURITY_HEADERS, ...response.headers } }
  }

  private async dispatch(request: HttpRequest): Promise<HttpResponse> {
    const { rawPath: path } = request
    const method = request.method === 'HEAD' ? 'GET' : request.method
    checkHost(request, this.settings.allowedHosts)
    const contentType = CONSOLE_FILES.get(path)
    if (method === 'GET' && contentType !== undefined) {
      const body = await this.settings.readConsoleFile(path.slice(1) || 'index.html')
      return { status: 200, contentType, body }
    }
    checkOrigin(request)
    const { api } = this
    if (api === undefined)
      throw new EastGuardError('NOT_READY', 'the broker is starting or stopping')
    if (method === 'GET' && path === '/v1/openapi.json') {
      this.document ??= json(200, openApiDocument(api.identity.version))
      return this.document
    }
    const match = findRoute(this.router, method, path)
    if (match === undefined) return this.noRoute(method, path)
    return this.run(api, match.data, decodeURIComponent(match.params?.['name'] ?? ''), request)
  }

  private noRoute(method: string, path: string): HttpResponse {
    const allow = ['GET', 'POST', 'DELETE']
      .filter((each) => findRoute(this.router, each, path))
      .join(', ')
    const message = `there is no route for ${method} ${path}`
    const error = new HttpError(
      allow ? 405 : 404,
      'UNKNOWN_OPERATION',
      message,
      'see /v1/openapi.json',
    )
    return { ...errorResponse(error), headers: allow ? { allow } : {} }
  }

  private checkCapacity(route: Route): void {
    const streams = route.isStream ? [...this.active.values()].filter((each) => each.isStream) : []
    if (this.active.size < REQUESTS_MAX && streams.length < STREAMS_MAX) return
    const message = `a broker serves ${REQUESTS_MAX} HTTP requests at a time, including at most ${STREAMS_MAX} tails`
    throw new EastGuardError('TOO_MANY_REQUESTS', message)
  }

  private async run(
    api: BrokerApi,
    route: Route,
    name: string,
    request: HttpRequest,
  ): Promise<HttpResponse> {
    this.checkCapacity(route)
    const controller = new AbortController()
    const context: RequestContext = { ...requestContext(request.remote), routing: 'forward' }
    const login = api.login.open(context, {
      listener: 'http',
      encrypted: request.tls !== undefined,
      certificateName: request.tls?.clientCertificate?.commonName,
      disconnect: (error) => controller.abort(error),
    })
    this.active.set(controller, route)
    void request.closed.then(() =>
      controller.abort(new EastGuardError('ABORTED', 'the client disconnected')),
    )
    try {
      // With `auth` off, an Authorization header is meant for a proxy in front of the broker.
      if (api.login.mode !== 'off') await logIn(login, request.headers['authorization'])
      const { ports, decompression } = this
      return await route.respond({
        api,
        context,
        ports,
        decompression,
        request,
        name,
        signal: controller.signal,
      })
    } finally {
      void request.closed.then(() => {
        login.close()
        this.active.delete(controller)
        if (this.active.size === 0) this.onIdle?.()
      })
    }
  }
}

async function logIn(login: Login, authorization: string | undefined): Promise<void> {
  if (authorization === undefined) {
    if (login.isRequired) throw login.reject()
    return
  }
  const [scheme = '', credential = ''] = authorization.split(/ +/)
  if (scheme.toLowerCase() === 'bearer') return login.token(credential)
  if (scheme.toLowerCase() !== 'basic') {
    throw new EastGuardError(
      'AUTHENTICATION_FAILED',
      'the Authorization header must start with Bearer or Basic',
    )
  }
  const [user = '', ...password] = Buffer.from(credential, 'base64').toString().split(':')
  return login.password(user, password.join(':'))
}
