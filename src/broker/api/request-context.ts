// Identifies the caller of a BrokerApi call. A listener creates one context per connection.

import type { Address } from '../../ports/streams.ts'
import { newReadAccount, type ReadAccount } from '../read/file-reads.ts'

export interface RequestContext {
  /** The client's address. Undefined for calls from inside the process. */
  readonly remote: Address | undefined
  /** The caller's share of the file read budget. Opaque to listeners. */
  readonly reads: ReadAccount
}

export function requestContext(remote?: Address): RequestContext {
  return { remote, reads: newReadAccount() }
}
