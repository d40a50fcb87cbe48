// Each broker's release, uptime, readiness and cluster keys. Rolling restarts and key rotation use them.

import type { NodeId } from '../ids.ts'
import type { NodeRole } from '../topic/metadata.ts'

/** Sent by index: only append. */
export const KEY_FILE_STATES = ['none', 'applied', 'waiting', 'refused'] as const

/** `none`: no file is reloaded. `waiting`: a part of the change waits for a second read or for other brokers. */
export type KeyFileState = (typeof KEY_FILE_STATES)[number]

export interface ProcessReport {
  /** Rises with every start. */
  readonly boot: number
  readonly version: string
  readonly uptimeMs: number
  /** Optional in the native protocol, but every broker reports it. */
  readonly status: ProcessStatus | undefined
}

interface ProcessStatus {
  /** The reason that /readyz/caught-up gives. Empty if the broker has caught up and is not stopping. */
  readonly obstacle: string
  /**
   * Fingerprints of its cluster keys, of which the first encrypts. They can be compared only among
   * the responses of one broker process.
   */
  readonly clusterKeys: readonly string[]
  readonly keyFile: KeyFileState
}

export interface RegisteredBroker {
  readonly nodeId: NodeId
  readonly nodeNumber: number
  readonly displayName: string
  readonly role: NodeRole
  /** Undefined if the broker is down or did not respond. */
  readonly process: ProcessReport | undefined
}
