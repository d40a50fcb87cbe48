/** Later versions are for brokers only. */
export const ADD_PARTITIONS_TO_TXN = {
  name: 'AddPartitionsToTxn',
  key: 24,
  versions: [0, 3],
  flexibleFrom: 3,
  request: {
    v3AndBelowTransactionalId: 'string',
    v3AndBelowProducerId: 'int64',
    v3AndBelowProducerEpoch: 'int16',
    v3AndBelowTopics: ['[]', { name: 'string', partitions: 'int32[]' }],
  },
  response: {
    throttleTimeMs: 'int32',
    resultsByTopicV3AndBelow: [
      '[]',
      {
        name: 'string',
        resultsByPartition: ['[]', { partitionIndex: 'int32', partitionErrorCode: 'int16' }],
      },
    ],
  },
} as const
