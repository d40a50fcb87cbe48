// Reads objects through other brokers, for a broker that has no store or cannot trust its own.

import * as z from 'zod'
import { EastGuardError } from '../../../base/errors.ts'
import * as s from '../../../base/schema.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type ByteRange, ObjectStoreError } from '../../../ports/object-store.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { toEastGuardError } from '../../common/errors.ts'
import { isUp } from '../../common/options.ts'
import { json } from '../../rpc/json.ts'
import type { PeerDependencies } from './sharing-proof.ts'

const CALL_MS = 30_000

const GET_OBJECT = {
  name: 'tiering.getObject',
  bulk: true as const,
  request: json(
    z.object({
      key: z.string(),
      range: z.object({ from: z.number(), bytes: z.number() }).optional(),
    }),
  ),
  response: s.blob,
}

type LocalGet = (key: string, range: ByteRange | undefined) => Promise<Uint8Array>

export class PeerStore {
  private readonly deps: PeerDependencies
  /** The broker that answered last. */
  private preferred: NodeId | undefined

  /** `get` serves the requests of all brokers, including this one. */
  constructor(deps: PeerDependencies, get: LocalGet) {
    this.deps = deps
    deps.calls.register(GET_OBJECT, ({ key, range }) => get(key, range))
  }

  /** Never reports an object as missing, which only a broker with a verified store may conclude. */
  reader(fault: EastGuardError): ObjectReader {
    return {
      url: 'the object store of another broker',
      get: (key, range) => this.get(key, range, fault),
      list: () => Promise.reject(fault),
    }
  }

  private async get(
    key: string,
    range: ByteRange | undefined,
    fault: EastGuardError,
  ): Promise<Uint8Array> {
    const { calls, options } = this.deps
    const nodes = [
      options.nodeId,
      ...options
        .others()
        .filter(isUp)
        .map(({ nodeId }) => nodeId),
    ]
    const rank = (node: NodeId): number => (node === this.preferred ? 0 : 1)
    let why = fault.message
    for (const node of nodes.sort((a, b) => rank(a) - rank(b))) {
      const reply = await calls
        .call(node, GET_OBJECT, { key, range }, CALL_MS)
        .catch(toEastGuardError)
      if (!(reply instanceof EastGuardError)) {
        this.preferred = node
        return reply
      }
      if (reply.code !== 'OBJECT_STORE_MISCONFIGURED')
        why = `${fault.message}, and ${calls.nameOf(node)} cannot read for it: ${reply.message}`
    }
    throw new ObjectStoreError('unavailable', why)
  }
}
