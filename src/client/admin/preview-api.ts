// The options of the calls that have a preview.

import type { DeletionPreview, PolicyPreview } from '../../model/plan/types.ts'
import type { CallOptions } from '../types.ts'

export type {
  DeletionPreview,
  Impact,
  PolicyPreview,
  RemovalPreview,
  TrimPreview,
} from '../../model/plan/types.ts'

export interface DryRunOptions extends CallOptions {
  /** Changes nothing, and resolves with a preview. */
  readonly dryRun: true
}

export interface ChangeOptions extends CallOptions {
  readonly dryRun?: false | undefined
}

export interface DeleteOptions extends ChangeOptions {
  /** The result of a dry run. PREVIEW_OUTDATED if the topic has been created again since. */
  readonly previewed?: Pick<DeletionPreview, 'topicId'> | undefined
}

export interface AlterOptions extends ChangeOptions {
  /** The result of a dry run. PREVIEW_OUTDATED if the topic or its policy has changed since. */
  readonly previewed?: Pick<PolicyPreview, 'basis'> | undefined
}
