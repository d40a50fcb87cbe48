// The state of a rolling upgrade. See docs/operate/upgrade.md.

export interface UpgradeStatus {
  /** The cluster's feature level. */
  readonly featureLevel: number
  /** The brokers that have not been removed. */
  readonly brokers: readonly {
    readonly nodeNumber: number
    /** Empty if the broker is down or did not respond. */
    readonly version: string
    /** The highest feature level of that version; 0 without one. */
    readonly supportedLevel: number
  }[]
}
