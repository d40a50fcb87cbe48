// The columns of the policy table (policy.ts).

interface Columns {
  /** The feature level that a cluster needs before the key may be set, if the last release lacks it. */
  readonly level?: number
  /** Describes a default that depends on the broker or on other keys. */
  readonly derived?: string
  /** For a key that altering a topic cannot change: how it can change at all. */
  readonly changes?: 'no' | 'only upwards'
  /** The CLI option that sets the key in place of `--config`. */
  readonly option?: string
  /** The name of the Kafka topic config. The key then needs a default. */
  readonly kafka?: string
}

/** A whole number. Durations are in milliseconds, sizes in bytes and rates in bytes per second. */
export interface IntegerRow extends Columns {
  readonly type: 'count' | 'duration' | 'size' | 'rate'
  readonly min: number
  readonly max?: number
  /** Allows -1 too, which the CLI shows as this text. */
  readonly unlimited?: 'no limit' | 'never'
  readonly default?: number
  /** How Kafka's value differs: it is for one partition, or its maximum stands for -1. */
  readonly kafkaValue?: 'per partition' | 'max is unlimited'
  /** What Kafka's clients see for -1, if that differs. */
  readonly kafkaNoLimit?: number
}

/** A number from 0 to 1. */
interface RatioRow extends Columns {
  readonly type: 'ratio'
  readonly default?: number
}

export interface ChoiceRow extends Columns {
  /** A `list` may be written in any order. Its choices are the allowed combinations, sorted. */
  readonly type: 'choice' | 'list'
  readonly choices: readonly string[]
  readonly default?: string
  /** Other spellings of the choices, in lower case. */
  readonly aliases?: Readonly<Record<string, string>>
  /** Kafka's words for the choices, in the same order, if they differ. */
  readonly kafkaChoices?: readonly string[]
}

export type PolicyRow = IntegerRow | RatioRow | ChoiceRow

/** The object type whose properties are the given rows. It keeps their doc comments. */
export type ValuesOf<Rows> = {
  readonly [Key in keyof Rows]: Rows[Key] extends { readonly choices: readonly (infer Choice)[] }
    ? Choice
    : number
}

/** Adds the booleans to the properties that are either `enabled` or `disabled`. */
export type WithBooleans<Values> = {
  [Key in keyof Values]: 'enabled' extends Values[Key] ? Values[Key] | boolean : Values[Key]
}
