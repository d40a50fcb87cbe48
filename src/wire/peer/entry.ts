// Raft entries and memberships. These layouts are stored on disk and must not change. A new layout
// needs a new payload kind. Numbers have a fixed width so that they are readable in a hex dump.

import * as s from '../../base/schema.ts'
import type { Entry, Members } from '../../model/cluster/raft.ts'
import { NODE_IDS } from '../../model/id-bytes.ts'

export const MEMBERS: s.Schema<Members> = s.struct({ voters: NODE_IDS, learners: NODE_IDS })

export const ENTRY: s.Schema<Entry> = s.struct({
  index: s.u53,
  term: s.u53,
  payload: s.union('kind', {
    empty: s.variant(0, {}),
    command: s.variant(1, { id: s.text, data: s.blobCopy }),
    members: s.variant(2, { id: s.text, members: MEMBERS }),
  }),
})

export const ENTRIES = s.checked(s.list(ENTRY), (entries) => gapIn(entries, entries[0]?.index ?? 0))

/** Describes the first entry that does not continue the indexes from `first`. */
export function gapIn(entries: readonly Entry[], first: number): string | undefined {
  const at = entries.findIndex(({ index }, i) => index !== first + i)
  return at < 0 ? undefined : `expected entry ${first + at}, got ${entries[at]?.index}`
}
