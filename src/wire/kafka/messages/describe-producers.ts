export const DESCRIBE_PRODUCERS = {
  name: 'DescribeProducers',
  key: 61,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    topics: ['[]', { name: 'string', partitionIndexes: 'int32[]' }],
  },
  response: {
    throttleTimeMs: 'int32',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            errorCode: 'int16',
            errorMessage: 'string?',
            activeProducers: [
              '[]',
              {
                producerId: 'int64',
                producerEpoch: 'int32',
                lastSequence: 'int32 default=-1',
                lastTimestamp: 'int64 default=-1',
                coordinatorEpoch: 'int32 default=-1',
                currentTxnStartOffset: 'int64 default=-1',
              },
            ],
          },
        ],
      },
    ],
  },
} as const
