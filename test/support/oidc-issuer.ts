// oidc-provider on loopback. It gives its clients JWTs by the client credentials grant.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Provider } from 'oidc-provider'
import { rsaKeys } from './key-pairs.ts'
import { pause } from './time.ts'

const AUDIENCE = 'eastguard'
export const CLIENT_SECRET = 'client-secret'

/** Scopes that change a token. */
type Scope = '' | 'other-audience' | 'short-lived' | 'long'

export class Issuer {
  url = ''
  isDown = false
  lifetimeSeconds: number
  private readonly clients: readonly string[]
  private readonly server: Server
  /** It signs with the first. */
  private keys: object[] = []
  private serve: RequestListener | undefined

  private constructor(clients: readonly string[], lifetimeSeconds: number) {
    this.clients = clients
    this.lifetimeSeconds = lifetimeSeconds
    this.server = createServer((request, response) =>
      this.isDown ? request.destroy() : this.serve?.(request, response),
    )
  }

  /** A client's id is the `sub` of its tokens. */
  static async start(clients: readonly string[], lifetimeSeconds: number = 600): Promise<Issuer> {
    const issuer = new Issuer(clients, lifetimeSeconds)
    await once(issuer.server.listen(0, '127.0.0.1'), 'listening')
    issuer.url = `http://127.0.0.1:${(issuer.server.address() as AddressInfo).port}`
    issuer.rotate()
    return issuer
  }

  get config(): Readonly<Record<string, string>> {
    return { oidc_issuer: this.url, oidc_audience: AUDIENCE }
  }

  /** Signs with a new key from now on, and still publishes the old ones. */
  rotate(): void {
    const { privateKey } = rsaKeys()
    this.publish([privateKey.export({ format: 'jwk' }), ...this.keys])
  }

  removeOldKeys(): void {
    this.publish(this.keys.slice(0, 1))
  }

  private publish(keys: object[]): void {
    type Context = { readonly oidc: { readonly params: { readonly scope?: Scope } } }
    const has = ({ oidc }: Context, scope: Scope): boolean => oidc.params.scope === scope
    const groups = Array.from({ length: 200 }, (_, i) => String(i).padStart(36, '0'))
    this.keys = keys
    this.serve = new Provider(this.url, {
      jwks: { keys },
      clients: this.clients.map((id) => ({
        client_id: id,
        client_secret: CLIENT_SECRET,
        grant_types: ['client_credentials'],
        redirect_uris: [],
        response_types: [],
      })),
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          defaultResource: () => 'urn:test',
          getResourceServerInfo: (context: Context) => ({
            scope: 'other-audience short-lived long',
            audience: has(context, 'other-audience') ? 'other' : AUDIENCE,
            accessTokenFormat: 'jwt',
          }),
        },
      },
      extraTokenClaims: (context: Context) => (has(context, 'long') ? { groups } : undefined),
      ttl: {
        ClientCredentials: (context: Context) =>
          has(context, 'short-lived') ? 1 : this.lifetimeSeconds,
      },
    }).callback()
  }

  async token(client: string, scope: Scope = ''): Promise<string> {
    const response = await fetch(`${this.url}/token`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa(`${encodeURIComponent(client)}:${CLIENT_SECRET}`)}` },
      body: new URLSearchParams({ grant_type: 'client_credentials', scope }),
    })
    const body = (await response.json()) as { access_token?: string }
    return body.access_token ?? assert.fail(JSON.stringify(body))
  }

  /** Tokens that a broker with this clock tolerance must refuse, each with the cause that it names. */
  async badTokens(client: string, toleranceMs: number): Promise<[string, RegExp][]> {
    const expired = await this.token(client, 'short-lived')
    const expiry = pause(1000 + toleranceMs)
    const other = await Issuer.start([client])
    const foreign = await other.token(client).finally(() => other.stop())
    const [, claims] = (await this.token(client)).split('.')
    await expiry
    return [
      [expired, /the token expired/],
      [
        `${Buffer.from('{"alg":"none"}').toString('base64url')}.${claims}.`,
        /the token is unsigned/,
      ],
      [foreign, /from another issuer/],
      [await this.token(client, 'other-audience'), /for another audience/],
    ]
  }

  stop(): void {
    this.server.close().closeAllConnections()
  }
}
