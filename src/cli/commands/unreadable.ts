// What `consume` does at an undecodable batch or at lost records.

import { EastGuardError } from '../../base/errors.ts'
import type { UnreadableRecords } from '../../client/api.ts'
import type { Output } from '../output.ts'

/** Reports skipped records on standard error or, without `skip`, fails and names the flag. */
export function unreadableHandler(
  out: Output,
  skip: boolean,
): (records: UnreadableRecords) => void {
  return ({ topic, partition, offset, nextOffset, error }) => {
    const { code, message, detail } = error
    if (!skip) {
      const hint = `add --skip-unreadable, or continue with --partition ${partition} --offset ${nextOffset}`
      throw new EastGuardError(code, message, { cause: error, detail, hint })
    }
    const skipped = { code, message, topic, partition, offset, next_offset: nextOffset }
    out.error(out.json ? JSON.stringify({ skipped }) : `${code}: skipped ${message}`)
  }
}
