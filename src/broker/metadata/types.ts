// Interface of the metadata log: propose, read and subscribe. It hides the Raft shards.

import type { Command, ResultOf } from '../../core/metadata/commands.ts'
import type { MetadataView } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'

/** Called after a command was applied, before its proposer is answered. Must not throw. */
export type MetadataListener = (changed: readonly TopicId[], shard: number) => void

/** A topic by name, or by id. */
export type TopicRef =
  | { readonly name: string; readonly topicId?: undefined }
  | { readonly topicId: TopicId; readonly name?: undefined }

export interface MetadataLog {
  /** Everything applied so far. Values in it are immutable; the maps change with every command. */
  readonly state: MetadataView
  /**
   * Resolves with the command's result once it is committed and applied. With `term`, it can only
   * be appended in that Raft term. Rejects with METADATA_UNAVAILABLE (not accepted), TIMEOUT
   * (outcome unknown), STORAGE_FULL, TOO_MANY_REQUESTS, BROKER_STOPPED, DISK_FAILED, or
   * UNSUPPORTED_VERSION if the command needs a higher feature level.
   */
  propose<C extends Command>(command: C, term?: number): Promise<ResultOf<C['kind']>>
  /**
   * Resolves when `state` includes every change to the topic acknowledged by any broker before this
   * call. Rejects with METADATA_UNAVAILABLE on timeout.
   */
  readBarrier(topic: TopicRef): Promise<void>
  /** The topic's shard has had no quorum since start-up, so `state` cannot say if it exists. */
  isDeferred(topicId: TopicId): boolean
  shardOf(topicId: TopicId): number
  /** The index up to which a shard's log is applied here. */
  appliedOf(shard: number): number
  /** Returns an unsubscribe function. A changed topic missing from `state` was deleted. */
  onChange(listener: MetadataListener): () => void
  /** Waits briefly for pending proposals, then closes. */
  close(): Promise<void>
}
