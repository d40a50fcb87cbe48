// Applies changes of the cluster key file without cutting this broker off from a live peer:
//
//   a key is added     it is accepted at once
//   a key comes first  it encrypts once every live peer accepts it
//   a key is removed   it is dropped once no live peer encrypts with it
//
// The file is polled, because file watchers miss the symbolic link swap by which Kubernetes updates
// it. It counts only when two polls in a row agree, because it may be read while it is written.

import { messageOf } from '../../../base/errors.ts'
import { repeat } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import type { KeyFileState } from '../../../model/cluster/processes.ts'
import type { Log } from '../../../ports/log.ts'
import { type ClusterKey, type ClusterKeys, identitiesOf } from './cluster-keys.ts'

const POLL_MS = 1000
const LACKS_KEY_IN_USE =
  'the file lacks the key that this broker encrypts with; keep that key on a later line until describe-cluster shows the new one first on every broker'

/** The key identities of each live peer, the encrypting one first. Undefined for a silent peer. */
export type PeerKeys = readonly (readonly string[] | undefined)[]

interface KeyReloaderOptions {
  readonly scope: Scope
  readonly log: Log
  readonly keys: ClusterKeys
  /** Rejects if the file is invalid, with a message that contains no key. */
  read(): Promise<readonly Uint8Array[]>
}

export class KeyReloader {
  state: KeyFileState = 'applied'
  /**
   * Asks the live peers for their keys. Until the broker can call them, it returns none, so that a
   * changed file applies without waiting for peers.
   */
  askPeers: () => Promise<PeerKeys> = async () => []
  private readonly options: KeyReloaderOptions
  /** The identities or the fault that the previous poll found. */
  private previous = ''
  private loggedFault = ''

  constructor(options: KeyReloaderOptions) {
    this.options = options
    repeat(options.scope, { intervalMs: POLL_MS }, () => this.poll())
  }

  private async poll(): Promise<void> {
    const { keys } = this.options
    const found = await this.options.read().then((secrets) => keys.derive(secrets), messageOf)
    const before = this.previous
    this.previous = typeof found === 'string' ? found : identitiesOf(found).join()
    // A restart would use the changed file at once, so it must not count as applied meanwhile.
    if (this.state === 'applied' && this.previous !== identitiesOf(keys.all).join())
      this.state = 'waiting'
    if (this.previous !== before) return
    if (typeof found === 'string') return this.refuse(found)
    if (!identitiesOf(found).includes(keys.first.psk.identity)) return this.refuse(LACKS_KEY_IN_USE)
    this.loggedFault = ''
    if (!areSame(found, keys.all)) await this.moveTowards(found)
    this.state = areSame(found, keys.all) ? 'applied' : 'waiting'
  }

  private async moveTowards(wanted: readonly ClusterKey[]): Promise<void> {
    const { keys, log } = this.options
    const peers = await this.askPeers()
    const [preferred = keys.first] = wanted
    const isAccepted = peers.every((peer) => peer?.includes(preferred.psk.identity) === true)
    const needed = keys.all.filter(({ psk }) =>
      peers.some((peer) => peer === undefined || peer[0] === psk.identity),
    )
    const before = keys.all
    keys.replace([isAccepted ? preferred : keys.first, ...wanted, ...needed])
    if (areSame(before, keys.all)) return
    log.info('reloaded the cluster keys', {
      keys: keys.all.length,
      waitsForPeers: !areSame(wanted, keys.all),
    })
  }

  private refuse(why: string): void {
    this.state = 'refused'
    if (why === this.loggedFault) return
    this.loggedFault = why
    this.options.log.warn('cannot reload the cluster keys; the previous ones stay in use', { why })
  }
}

function areSame(a: readonly ClusterKey[], b: readonly ClusterKey[]): boolean {
  return identitiesOf(a).join() === identitiesOf(b).join()
}
