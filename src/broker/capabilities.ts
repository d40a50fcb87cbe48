// The versions and feature levels of this release. CONTRIBUTING.md says when to change it.

import type { VersionRange } from '../model/versions.ts'
import { DATA_VERSIONS } from '../wire/data/frame.ts'
import { PEER_VERSIONS } from '../wire/peer/hello.ts'
import type { CommandLevels } from './metadata/types.ts'

export interface Capabilities {
  /** The highest feature level supported. */
  readonly featureLevel: number
  readonly commandLevels: CommandLevels
  readonly peerVersions: VersionRange
  readonly dataVersions: VersionRange
}

export const CAPABILITIES: Capabilities = {
  featureLevel: 1,
  commandLevels: {},
  peerVersions: PEER_VERSIONS,
  dataVersions: DATA_VERSIONS,
}
