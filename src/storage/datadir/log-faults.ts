// Compares a log's file headers with node.json. data-dir.ts explains the boot counts.

import { equalBytes, fromHex, toHex } from '../../base/bytes.ts'
import type { LogIdentity } from '../wal/types.ts'
import { NODE_FILE, type NodeRecord } from './node-file.ts'

export interface LogFault {
  /** `older` and `newer` say how the log relates to the rest. An `orphan` has no node.json. */
  readonly kind: 'missing' | 'foreign' | 'orphan' | 'older' | 'newer'
  /** Completes a sentence whose subject is the log. */
  readonly text: string
}

/** `record` is undefined if there is no node.json. */
export function logFault(
  identity: LogIdentity | undefined,
  record: NodeRecord | undefined,
  part: 'journalBoots' | 'walBoots',
): LogFault | undefined {
  const boots = record?.[part] ?? 0
  if (identity === undefined) {
    if (boots === 0) return undefined
    return { kind: 'missing', text: `is missing, but ${NODE_FILE} records ${boots} boots` }
  }
  const { nodeIdBytes, bootCount } = identity
  const owner = `belongs to node ${toHex(nodeIdBytes)}`
  if (record === undefined) return { kind: 'orphan', text: `${owner}, but ${NODE_FILE} is missing` }
  if (!equalBytes(nodeIdBytes, fromHex(record.nodeId)))
    return { kind: 'foreign', text: `${owner}, ${NODE_FILE} to node ${record.nodeId}` }
  if (bootCount < boots) {
    const text = `is from boot ${bootCount}, older than ${NODE_FILE} (boot ${boots}): was it restored?`
    return { kind: 'older', text }
  }
  if (bootCount > record.starting) {
    const text = `is from boot ${bootCount}, newer than ${NODE_FILE} (boot ${record.starting}): was ${NODE_FILE} restored?`
    return { kind: 'newer', text }
  }
  return undefined
}
