export const TXN_OFFSET_COMMIT = {
  name: 'TxnOffsetCommit',
  key: 28,
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    transactionalId: 'string',
    groupId: 'string',
    producerId: 'int64',
    producerEpoch: 'int16',
    generationId: 'int32 3+ default=-1',
    memberId: 'string 3+',
    groupInstanceId: 'string? 3+',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            committedOffset: 'int64',
            committedLeaderEpoch: 'int32 2+ default=-1',
            committedMetadata: 'string?',
          },
        ],
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    topics: [
      '[]',
      { name: 'string', partitions: ['[]', { partitionIndex: 'int32', errorCode: 'int16' }] },
    ],
  },
} as const
