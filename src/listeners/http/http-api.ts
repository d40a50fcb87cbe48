// Serves the JSON API and the console's files on the admin port. Each request has its own login.

import { Buffer } from 'node:buffer'
import { addRoute, createRouter, findRoute } from 'rou3'
import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import {
  type BrokerApi,
  disconnected,
  type Login,
  type RequestContext,
  requestContext,
  toEastGuardError,
} from '../../broker/api.ts'
import { fromPathSegment } from '../../model/path-segment.ts'
import type { HttpRequest, HttpResponse } from '../../ports/http.ts'
import { memoryOfRequest } from '../common/http-memory.ts'
import { checkHost, checkOrigin, SECURITY_HEADERS } from './browser-guards.ts'
import { reconnectResponse } from './event-stream.ts'
import { openApiDocument } from './openapi.ts'
import { RepeatedRequests } from './repeated-requests.ts'
import { errorResponse, HttpError, jsonBytes } from './responses.ts'
import { type HttpApiPorts, METHODS, type Route } from './route.ts'
import { ROUTES } from './routes.ts'

/** Both are below the port's connection limit, which leaves room for health probes. */
const REQUESTS_MAX = 128
const STREAMS_MAX = 64
/** Past those limits, a caller with few requests may still use these slots. */
const RESERVED_REQUESTS = 32
const FEW_REQUESTS = 4

/** Every request ends with it, and an error of its own would cost each a stack trace. */
const DISCONNECTED = disconnected()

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

interface ActiveRequest {
  readonly route: Route
  /** The user, or the address of an anonymous client. Undefined during the login. */
  caller: string | undefined
}

export class HttpApi {
  private readonly ports: HttpApiPorts
  private readonly settings: HttpApiSettings
  private readonly router = createRouter<Route>()
  /** Read once, so that all responses share one copy. */
  private readonly consoleFiles = new Map<string, Uint8Array>()
  private readonly active = new Map<AbortController, ActiveRequest>()
  private readonly repeated = new RepeatedRequests()
  private api: BrokerApi | undefined
  private document: Uint8Array | undefined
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
      const stream = findRoute(this.router, request.method, request.rawPath)?.data.stream
      return (
        (stream === 'text/event-stream' && reconnectResponse(request, error)) ||
        errorResponse(error)
      )
    })
    return { ...response, headers: { ...SECURITY_HEADERS, ...response.headers } }
  }

  private async dispatch(request: HttpRequest): Promise<HttpResponse> {
    const { rawPath: path } = request
    const method = request.method === 'HEAD' ? 'GET' : request.method
    checkHost(request, this.settings.allowedHosts)
    const contentType = CONSOLE_FILES.get(path)
    if (method === 'GET' && contentType !== undefined) {
      const body =
        this.consoleFiles.get(path) ??
        (await this.settings.readConsoleFile(path.slice(1) || 'index.html'))
      this.consoleFiles.set(path, body)
      return { status: 200, contentType, body }
    }
    checkOrigin(request)
    const { api } = this
    if (api === undefined)
      throw new EastGuardError('NOT_READY', 'the broker is starting or stopping')
    if (method === 'GET' && path === '/v1/openapi.json') {
      this.document ??= jsonBytes(openApiDocument(api.identity.version))
      return { status: 200, contentType: 'application/json', body: this.document }
    }
    const match = findRoute(this.router, method, path)
    if (match === undefined) return this.noRoute(method, path)
    return this.run(api, match.data, match.params ?? {}, request)
  }

  private noRoute(method: string, path: string): HttpResponse {
    const allow = METHODS.filter((each) => findRoute(this.router, each, path)).join(', ')
    const message = `there is no route for ${method} ${path}`
    const error = new HttpError(
      allow ? 405 : 404,
      'UNKNOWN_OPERATION',
      message,
      'see /v1/openapi.json',
    )
    return { ...errorResponse(error), headers: allow ? { allow } : {} }
  }

  private checkCapacity(route: Route, caller: string): void {
    if (!route.stream && this.active.size <= REQUESTS_MAX) return
    const admitted = [...this.active.values()].filter((each) => each.caller !== undefined)
    const streams = route.stream ? admitted.filter((each) => each.route.stream) : []
    if (admitted.length < REQUESTS_MAX && streams.length < STREAMS_MAX) return
    const hasFew = admitted.filter((each) => each.caller === caller).length < FEW_REQUESTS
    if (hasFew && admitted.length < REQUESTS_MAX + RESERVED_REQUESTS) return
    const message = `a broker serves ${REQUESTS_MAX} HTTP requests at a time, including at most ${STREAMS_MAX} tails and searches`
    throw new EastGuardError('TOO_MANY_REQUESTS', message)
  }

  private async run(
    api: BrokerApi,
    route: Route,
    { name = '', id = '' }: Readonly<Record<string, string>>,
    request: HttpRequest,
  ): Promise<HttpResponse> {
    const controller = new AbortController()
    const context: RequestContext = { ...requestContext(request.remote), routing: 'forward' }
    const login = api.login.open(context, {
      listener: 'http',
      encrypted: request.tls !== undefined,
      certificateName: request.tls?.clientCertificate?.commonName,
      disconnect: (error) => controller.abort(error),
    })
    const active: ActiveRequest = { route, caller: undefined }
    this.active.set(controller, active)
    void request.closed.then(() => {
      controller.abort(DISCONNECTED)
      api.records.setReadState(context, 'closed')
    })
    try {
      // With `auth` off, an Authorization header is meant for a proxy in front of the broker.
      if (api.login.mode !== 'off') await logIn(login, request.headers['authorization'])
      const { principal } = context
      const caller =
        principal === undefined ? `address ${request.remote.host}` : `user ${principal.name}`
      this.checkCapacity(route, caller)
      this.repeated.check(caller, request)
      active.caller = caller
      const memory = memoryOfRequest(api.memory, request)
      return await route.respond({
        api,
        context,
        ports: this.ports,
        memory,
        responseCharge: memory.lastingCharge('responses'),
        request,
        name: fromPathSegment(name),
        id: fromPathSegment(id),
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
