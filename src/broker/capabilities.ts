// The versions and feature levels of this release. CONTRIBUTING.md says when to change it.

import { FEATURE_LEVEL_6, type VersionRange } from '../model/cluster/versions.ts'
import { DATA_VERSIONS } from '../wire/data/frame.ts'
import { PEER_VERSIONS } from '../wire/peer/hello.ts'

export interface Capabilities {
  /** The highest feature level supported. */
  readonly featureLevel: number
  readonly peerVersions: VersionRange
  readonly dataVersions: VersionRange
}

export const CAPABILITIES: Capabilities = {
  featureLevel: FEATURE_LEVEL_6,
  peerVersions: PEER_VERSIONS,
  dataVersions: DATA_VERSIONS,
}
