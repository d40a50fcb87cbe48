// How much a topic holds. A figure is null unless every broker that it depends on has reported.

export interface TopicUsage {
  /** One copy of each segment. Trimmed records count until their segment is deleted. */
  readonly bytes: number | null
  /** The offsets between the start and the end of each partition. */
  readonly records: number | null
  /** Compaction has run, so some of those offsets may have no record. */
  readonly recordsIsUpperBound: boolean
  /** Records written since this broker's previous measurement. Null without a recent one. */
  readonly recordsPerSecond: number | null
}

export const UNKNOWN_USAGE: TopicUsage = {
  bytes: null,
  records: null,
  recordsIsUpperBound: false,
  recordsPerSecond: null,
}
