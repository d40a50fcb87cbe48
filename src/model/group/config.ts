// A group's own settings for Kafka's consumer protocol. As in Kafka, they belong to the group's name:
// they can be set before the group exists, and outlast its deletion.

import * as s from '../../base/schema.ts'

/** Stored by index: only append to this list. */
export const GROUP_CONFIG_KEYS = ['sessionTimeoutMs', 'heartbeatIntervalMs'] as const
export type GroupConfigKey = (typeof GROUP_CONFIG_KEYS)[number]

/** An absent key has the broker's value. */
export type GroupConfig = { readonly [Key in GroupConfigKey]?: number }

export interface NamedGroupConfig {
  readonly group: string
  readonly config: GroupConfig
}

export interface GroupConfigChange {
  readonly key: GroupConfigKey
  /** Undefined deletes the key. */
  readonly value: number | undefined
}

export const CONFIGURED_GROUPS_MAX = 10_000

const VALUE = s.omittable(s.optional(s.u32))
export const GROUP_CONFIGS: s.Schema<readonly NamedGroupConfig[]> = s.list(
  s.struct({
    group: s.text,
    config: s.struct({ sessionTimeoutMs: VALUE, heartbeatIntervalMs: VALUE }),
  }),
)
export const GROUP_CONFIG_CHANGE: s.Schema<GroupConfigChange> = s.struct({
  key: s.choice(GROUP_CONFIG_KEYS),
  value: s.optional(s.u32),
})

export function alteredGroupConfig(
  config: GroupConfig,
  changes: readonly GroupConfigChange[],
): GroupConfig {
  const altered = { ...config }
  for (const { key, value } of changes) {
    if (value === undefined) delete altered[key]
    else altered[key] = value
  }
  return altered
}
