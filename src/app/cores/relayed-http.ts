// The HTTP port of a further core. It binds nothing: the first core relays the probes and scrapes.

import type { Http, HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Address, Listener } from '../../ports/streams.ts'
import type { CoreAnswer } from './messages.ts'
import { textOf, whileStarting } from './server-http.ts'

type Handler = (request: HttpRequest) => Promise<HttpResponse>

export class RelayedHttp implements Http {
  private handler: Handler | undefined

  async serve(address: Address, handler: Handler): Promise<Listener> {
    this.handler = handler
    return { address, close: async () => {} }
  }

  async get(path: string): Promise<Omit<CoreAnswer, 'isRemoved'>> {
    if (this.handler === undefined) return whileStarting(path)
    let close = (): void => {}
    const closed = new Promise<void>((resolve) => {
      close = resolve
    })
    try {
      const response = await this.handler({
        method: 'GET',
        path,
        rawPath: path,
        headers: {},
        query: {},
        remote: { host: '127.0.0.1', port: 0 },
        closed,
        transfers: () => [],
        disconnect: close,
        readBody: async () => undefined,
      })
      return { status: response.status, text: textOf(response) }
    } catch {
      return { status: 500, text: 'internal server error\n' }
    } finally {
      close()
    }
  }
}
