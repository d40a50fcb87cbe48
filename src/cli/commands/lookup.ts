// Lookups that only inform the user, so that a command goes on without those that fail or are slow.

import { hasCode } from '../../base/has-code.ts'
import { unlessFatal } from '../../client/admin/plan-source.ts'
import type { DryRunOptions, RemovalPreview } from '../../client/admin/preview-api.ts'
import type { Admin, CallOptions } from '../../client/api.ts'
import { PREVIEW_WITHIN_MS } from '../../model/plan/timings.ts'
import type { CommandContext } from '../context.ts'

/** Undefined if the cluster refuses the call, or does not answer in time. */
export type Lookup = <T>(
  ask: (admin: Admin, call: CallOptions) => Promise<T>,
) => Promise<T | undefined>

/** All calls of the result share one time limit, which starts now. */
export function startLookups({ client, call, time }: CommandContext): Lookup {
  const endMs = time.now() + PREVIEW_WITHIN_MS
  const { signal } = call
  return async (ask) => {
    const timeoutMs = Math.floor(endMs - time.now())
    if (timeoutMs <= 0) return undefined
    return await ask(client.admin(), { timeoutMs, ...(signal && { signal }) }).catch(unlessFatal)
  }
}

/** Fails only if the change itself would, so that no question comes before such a refusal. */
export async function previewOf<Preview extends RemovalPreview>(
  context: CommandContext,
  ask: (admin: Admin, options: DryRunOptions) => Promise<Preview>,
): Promise<Preview | RemovalPreview> {
  let refusal: Error | undefined
  const preview = await startLookups(context)((admin, call) =>
    ask(admin, { ...call, dryRun: true }).catch((error: Error) => {
      if (hasCode(error, 'TOPIC_PROTECTED') || hasCode(error, 'INVALID_POLICY')) refusal = error
      throw error
    }),
  )
  if (refusal !== undefined) throw refusal
  return preview ?? { impact: null, undoWindowMs: null }
}
