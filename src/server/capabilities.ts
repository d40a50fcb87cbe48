// What this release supports in a cluster of mixed releases. CONTRIBUTING.md says when to change it.

import type { CommandLevels } from '../broker/metadata/types.ts'

export interface Capabilities {
  /** The highest feature level supported. */
  readonly featureLevel: number
  readonly commandLevels: CommandLevels
}

export const CAPABILITIES: Capabilities = {
  featureLevel: 1,
  commandLevels: {},
}
