// The errors of transactions. errors.ts adds them to the catalogue.

export const TRANSACTION_ERRORS = {
  CONCURRENT_TRANSACTIONS: {
    number: 90,
    retriable: true,
    meaning:
      "the producer's previous transaction is still being ended, or its state is unavailable",
    hint: 'try again; the SDK does so automatically',
  },
  INVALID_TRANSACTION_STATE: {
    number: 91,
    retriable: false,
    meaning: 'the request does not belong to an open transaction',
    hint: 'abort the transaction and start another',
  },
  UNKNOWN_TRANSACTIONAL_ID: {
    number: 92,
    retriable: false,
    meaning: 'the transactional id has expired, was never used, or has another producer id',
    hint: 'list-transactions --all shows the ids; a producer must initialise its id again',
  },
  INVALID_TRANSACTION_TIMEOUT: {
    number: 93,
    retriable: false,
    meaning: 'the transaction time-out is not between 1 ms and transaction_max_timeout_ms',
    hint: 'lower the time-out, or raise transaction_max_timeout_ms on all brokers',
  },
  TRANSACTION_ABORTED: {
    number: 94,
    retriable: false,
    meaning:
      'the transaction was aborted by its time-out, by abort-transaction, or because its consumer lost a partition',
    hint: 'run it again; if it needs more time, raise transactionTimeoutMs',
  },
  TRANSACTION_LIMIT: {
    number: 95,
    retriable: false,
    meaning:
      'there are too many transactional ids, open transactions or partitions in a transaction',
    hint: 'reuse transactional ids, lower transactional_id_expiry_ms, or use smaller transactions',
  },
  TRANSACTIONS_DISABLED: {
    number: 96,
    retriable: false,
    meaning: "the topic's policy refuses transactional writes",
    hint: "write without a transaction, or set the topic's policy key transactions to enabled",
  },
} as const
