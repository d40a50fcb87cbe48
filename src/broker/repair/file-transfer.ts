// The calls with which a broker reads another's segment file. The source
// keeps no state and decodes nothing: the receiver verifies every byte.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { Scope } from '../../base/scope.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { SegmentLog } from '../../storage/types.ts'
import { KEY } from '../../wire/data/messages.ts'
import { throwIfStopped } from '../common/errors.ts'
import type { RangeContext } from '../range/context.ts'
import { RAW_BODY } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { REPAIR_BUDGET_WAIT_MS_MAX } from './timings.ts'

/** Large enough for direct IO, and small enough not to delay a sync of the WAL. */
export const FILE_CHUNK_BYTES: number = 512 * 1024

/** The response is absent unless the source's file has exactly the entries below `endEntry`. */
export const FILE_SIZE = {
  name: 'repair.fileSize',
  bulk: true,
  request: s.struct({ key: KEY, endEntry: s.u53 }),
  response: s.optional(s.u53),
} as const

/** Fails if the file's size has changed. A new file of the same size fails the receiver's checks. */
export const READ_FILE = {
  name: 'repair.readFile',
  bulk: true,
  request: s.struct({ key: KEY, endEntry: s.u53, fileBytes: s.u53, position: s.u53, bytes: s.u32 }),
  response: RAW_BODY,
} as const

/** Tells a source that its file was invalid, and that the caller has an intact copy. */
export const CHECK_FILE = { name: 'repair.checkFile', request: KEY, response: s.struct({}) }

type ServerDeps = Pick<RangeContext, 'budget' | 'damaged' | 'store'>

export function serveFiles(scope: Scope, context: ServerDeps, calls: PeerCalls): void {
  const { store, budget } = context
  const checking = new Set<SegmentLog>()

  async function check(key: SegmentKey, { verifier }: SegmentLog): Promise<void> {
    await verifier.verify(async (bytes) => {
      await scope.wait(budget.afterStep('repair_source', bytes))
      throwIfStopped(scope)
    })
    if (verifier.fault === undefined) return
    verifier.markDamaged()
    context.damaged(key)
  }

  calls.register(FILE_SIZE, ({ key, endEntry }) => store.find(key)?.wholeFileBytes(endEntry))
  calls.register(READ_FILE, async ({ key, endEntry, fileBytes, position, bytes }) => {
    if (bytes > FILE_CHUNK_BYTES || position + bytes > fileBytes)
      throw new EastGuardError('INVALID_ARGUMENT', `cannot read ${bytes} bytes at byte ${position}`)
    await budget.spend('repair_source', bytes, REPAIR_BUDGET_WAIT_MS_MAX)
    throwIfStopped(scope)
    const log = store.find(key)
    if (log?.wholeFileBytes(endEntry) !== fileBytes)
      throw new EastGuardError('NOT_READY', 'the source broker has replaced or removed its file')
    return await log.readFile(position, bytes)
  })
  calls.register(CHECK_FILE, async (key) => {
    const log = store.find(key)
    if (log === undefined || checking.has(log)) return {}
    checking.add(log)
    await scope.track(check(key, log)).finally(() => checking.delete(log))
    return {}
  })
}
