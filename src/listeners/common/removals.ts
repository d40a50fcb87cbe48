// A page of the pending removals, for the native protocol and HTTP.

import type { BrokerApi, RequestContext } from '../../broker/api.ts'
import type { DescribedRemovals } from '../../model/topic/removal.ts'

const REMOVALS_PER_PAGE = 500

/** An empty `topic` asks for all. `next` is the following page's `after`, or empty. */
export async function pageOfRemovals(
  { topics }: BrokerApi,
  context: RequestContext,
  { topic, after }: { readonly topic: string; readonly after: string },
): Promise<DescribedRemovals & { readonly next: string }> {
  const listed = topic === '' ? await topics.listWithRemovals(context) : [{ name: topic }]
  const left = listed.map(({ name }) => name).filter((name) => name > after)
  const names = left.slice(0, REMOVALS_PER_PAGE)
  const next = left.length > names.length ? (names.at(-1) as string) : ''
  return { ...(await topics.describeRemovals(context, names)), next }
}
