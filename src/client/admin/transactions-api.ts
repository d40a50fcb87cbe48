// Public types of transaction administration.

export interface TransactionInfo {
  readonly transactionalId: string
  readonly state:
    | 'Empty'
    | 'Ongoing'
    | 'PrepareCommit'
    | 'PrepareAbort'
    | 'CompleteCommit'
    | 'CompleteAbort'
  readonly producerId: number
  readonly epoch: number
  readonly timeoutMs: number
  /** When the id's latest transaction began, by the cluster's clock; null if there is none. */
  readonly startedAtMs: number | null
}
