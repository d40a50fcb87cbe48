// A browser sends a request again, unknown to the page, if a reused connection closes before the
// answer. A change that carries a request id therefore runs at most once on this broker.

import { LruMap } from '../../base/collections/lru-map.ts'
import { EastGuardError } from '../../base/errors.ts'
import { REQUEST_ID_HEADER } from '../../model/http-api.ts'
import type { HttpRequest } from '../../ports/http.ts'
import { invalid } from './responses.ts'

/** The repetition follows at once, so only the latest ids are needed. */
const IDS_MAX = 4096
const ID_BYTES_MAX = 64

export class RepeatedRequests {
  private readonly seen = new LruMap<string, true>(IDS_MAX)

  /** Throws CONNECTION_LOST if the caller has sent this change before. */
  check(caller: string, { method, headers }: HttpRequest): void {
    const id = headers[REQUEST_ID_HEADER]
    if (id === undefined || method === 'GET' || method === 'HEAD') return
    if (id.length > ID_BYTES_MAX)
      throw invalid(`a request id has at most ${ID_BYTES_MAX} bytes`, 'use a UUID')
    const key = `${caller}\n${id}`
    if (this.seen.get(key) === undefined) return void this.seen.set(key, true)
    const message = 'the answer to this request was lost, and the broker did not run it again'
    throw new EastGuardError('CONNECTION_LOST', message, {
      hint: 'check whether it took effect before you send it anew',
    })
  }
}
