// Proves that the live brokers use one store: this broker writes an object, and the others read it.
// Equal URLs and equal `cluster.json` files do not show that, since a directory may be local to each
// machine. Dead brokers and those without a store are left out.

import * as z from 'zod'
import { EMPTY } from '../../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { backoffMs } from '../../../base/timing.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { toEastGuardError } from '../../common/errors.ts'
import type { BrokerOptions, PeerInfo } from '../../common/options.ts'
import { json } from '../../rpc/json.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { getIfPresent, probeKey } from './exclusive-put.ts'

const CALL_MS = 5000
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 10_000
/** A proof expires after this long, because a volume can be replaced under a running broker. */
const PROOF_MS = 3_600_000

/**
 * A peer's answer to a probe. `copy` means that its store lacks the probe but has this cluster's
 * `cluster.json`, so the peer would write there. `other` means that its store is not this
 * cluster's, which the peer detects and refuses by itself.
 */
const ANSWER = z.enum(['seen', 'copy', 'other', 'no-store'])
type Answer = z.infer<typeof ANSWER>

const FIND_PROBE = {
  name: 'tiering.findProbe',
  request: json(z.object({ key: z.string(), storeId: z.string() })),
  response: json(ANSWER),
}

export interface PeerDependencies extends Uses<'ports' | 'calls'> {
  readonly options: Pick<BrokerOptions, 'nodeId' | 'others'>
}

interface Connection {
  readonly store: ObjectStore | undefined
  /** The id in the store's `cluster.json`. */
  readStoreId(store: ObjectStore): Promise<string | undefined>
  /** Another broker's request has shown that it uses another store. */
  onDoubt(): void
}

interface Finding {
  readonly boot: number | undefined
  readonly answer: Answer | EastGuardError
  readonly failures: number
  readonly expiresMs: number
}

export function livePeers({ options }: PeerDependencies): PeerInfo[] {
  return options.others().filter(({ state }) => state === 'alive' || state === 'suspect')
}

export class SharingProof {
  private readonly deps: PeerDependencies
  private readonly connection: Connection
  private readonly findings = new Map<NodeId, Finding>()
  private wasSeen = false

  constructor(deps: PeerDependencies, connection: Connection) {
    this.deps = deps
    this.connection = connection
    deps.calls.register(FIND_PROBE, async ({ key, storeId }, { from }) => {
      const answer = await this.find(key, storeId).catch((error: unknown) => {
        throw new EastGuardError('OBJECT_STORE_UNAVAILABLE', messageOf(error))
      })
      if (answer === 'copy' && this.findings.get(from)?.answer !== 'copy') {
        this.findings.delete(from)
        connection.onDoubt()
      }
      return answer
    })
  }

  /** Whether a broker has started since the last check. */
  get isIncomplete(): boolean {
    return livePeers(this.deps).some((peer) => this.findingOf(peer) === undefined)
  }

  /**
   * Rejects with OBJECT_STORE_MISCONFIGURED if a peer uses a copy of the store, or if at least half
   * of the brokers use other stores. A peer that cannot answer fails the check only until some peer
   * has seen a probe.
   */
  async check(store: ObjectStore, storeId: string): Promise<void> {
    const peers = livePeers(this.deps)
    const nowMs = this.deps.ports.clock.monotonic()
    const due = peers.filter((peer) => nowMs >= (this.findingOf(peer)?.expiresMs ?? nowMs))
    if (due.length > 0) await this.ask(store, storeId, due)
    const answerOf = ({ nodeId }: PeerInfo) => this.findings.get(nodeId)?.answer
    const [seen, copies, others] = [
      peers.filter((peer) => answerOf(peer) === 'seen'),
      peers.filter((peer) => answerOf(peer) === 'copy'),
      peers.filter((peer) => answerOf(peer) === 'other'),
    ]
    this.wasSeen ||= seen.length > 0
    if (copies.length > 0) throw unshared(store, copies)
    const silent = peers.map(answerOf).filter((answer) => answer instanceof EastGuardError)
    if (others.length > seen.length + silent.length) throw unshared(store, others)
    if (silent[0] === undefined || this.wasSeen) return
    throw new EastGuardError(
      'OBJECT_STORE_UNAVAILABLE',
      `no other broker has confirmed yet that it shares ${store.url}: ${silent[0].message}`,
    )
  }

  private findingOf({ nodeId, boot }: PeerInfo): Finding | undefined {
    const finding = this.findings.get(nodeId)
    return finding?.boot === boot ? finding : undefined
  }

  private async ask(store: ObjectStore, storeId: string, peers: PeerInfo[]): Promise<void> {
    const { calls, ports } = this.deps
    const key = probeKey(ports)
    const askOne = async ({ nodeId, boot }: PeerInfo): Promise<void> => {
      const answer = await calls
        .call(nodeId, FIND_PROBE, { key, storeId }, CALL_MS)
        .catch(toEastGuardError)
      const isFinal = answer === 'seen' || answer === 'no-store'
      const failures = isFinal ? 0 : (this.findings.get(nodeId)?.failures ?? 0) + 1
      const validMs = isFinal ? PROOF_MS : backoffMs(failures, RETRY_MS_MIN, RETRY_MS_MAX)
      const expiresMs = ports.clock.monotonic() + validMs
      this.findings.set(nodeId, { boot, answer, failures, expiresMs })
    }
    try {
      await store.put(key, EMPTY)
      await Promise.all(peers.map(askOne))
    } finally {
      await store.remove([key]).catch(() => {})
    }
  }

  private async find(key: string, storeId: string): Promise<Answer> {
    const { store } = this.connection
    if (store === undefined) return 'no-store'
    if ((await getIfPresent(store, key)) !== undefined) return 'seen'
    return (await this.connection.readStoreId(store)) === storeId ? 'copy' : 'other'
  }
}

function unshared({ url }: ObjectStore, peers: readonly PeerInfo[]): EastGuardError {
  const names = peers.map(({ displayName, nodeId }) => displayName || nodeId).join(' and broker ')
  return new EastGuardError(
    'OBJECT_STORE_MISCONFIGURED',
    `the object store ${url} is not shared: broker ${names} does not see what this broker writes there`,
    {
      hint: 'give every broker the same bucket, or mount one shared file system on all of them: see docs/operate/object-storage.md#brokers-share-one-store',
    },
  )
}
