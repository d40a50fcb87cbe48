// Protocol version ranges and feature levels. See docs/operate/upgrade.md.

/** The level of a cluster or broker that has never recorded one. */
export const BASE_FEATURE_LEVEL = 1
/** The level of everything that release 0.1.0 cannot read or would apply differently. */
export const FEATURE_LEVEL_2 = 2
/** The same for release 0.2.0. */
export const FEATURE_LEVEL_3 = 3
/** The same for release 0.3.0. */
export const FEATURE_LEVEL_4 = 4
/** The same for release 0.4.0. */
export const FEATURE_LEVEL_5 = 5
/** The same for release 0.5.0. */
export const FEATURE_LEVEL_6 = 6
/** A broker waits at its start until the cluster has this level, so all later code may assume it. */
export const OLDEST_SERVED_LEVEL = 5

/** The feature level that something needs, with its name for error messages. */
export interface Requirement {
  readonly feature: string
  readonly level: number
}

/** Both ends are included. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export function highestCommonVersion(a: VersionRange, b: VersionRange): number | undefined {
  const version = Math.min(a.max, b.max)
  return version >= Math.max(a.min, b.min) ? version : undefined
}

export function showVersions({ min, max }: VersionRange): string {
  return min === max ? `${min}` : `${min} to ${max}`
}
