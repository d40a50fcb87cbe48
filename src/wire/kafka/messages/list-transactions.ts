export const LIST_TRANSACTIONS = {
  name: 'ListTransactions',
  key: 66,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    stateFilters: 'string[]',
    producerIdFilters: 'int64[]',
    durationFilter: 'int64 1+ default=-1',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    unknownStateFilters: 'string[]',
    transactionStates: [
      '[]',
      { transactionalId: 'string', producerId: 'int64', transactionState: 'string' },
    ],
  },
} as const
