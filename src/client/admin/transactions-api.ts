// Public types of transaction administration.

import type { TransactionPhase } from '../../model/transaction/types.ts'

export interface TransactionInfo {
  readonly transactionalId: string
  readonly state: TransactionPhase
  readonly producerId: number
  readonly epoch: number
  readonly timeoutMs: number
  /** When the id's latest transaction began, by the cluster's clock; null if there is none. */
  readonly startedAtMs: number | null
}
