export const INIT_PRODUCER_ID = {
  name: 'InitProducerId',
  key: 22,
  versions: [0, 5],
  flexibleFrom: 2,
  request: {
    transactionalId: 'string?',
    transactionTimeoutMs: 'int32',
    producerId: 'int64 3+ default=-1',
    producerEpoch: 'int16 3+ default=-1',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    producerId: 'int64 default=-1',
    producerEpoch: 'int16',
  },
} as const
