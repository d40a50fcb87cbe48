// Identifies the client of a connection by its user and client id, which it presents to every broker.

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { ANY_CLIENT } from '../../broker/api.ts'

export class ClientHash {
  value: number = ANY_CLIENT
  private user = ''
  private clientId: string | undefined
  private isShared = false

  /** Takes the sender of a request. The user changes with the login. Returns whether it is new. */
  update(user: string, clientId: string): boolean {
    if (this.isShared || (user === this.user && clientId === this.clientId)) return false
    this.isShared = this.clientId !== undefined && clientId !== this.clientId
    this.user = user
    this.clientId = clientId
    this.value = this.isShared ? ANY_CLIENT : xxh32(utf8(`${user}\n${clientId}`))
    return true
  }
}
