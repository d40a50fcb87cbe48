export const CREATE_PARTITIONS = {
  name: 'CreatePartitions',
  key: 37,
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    topics: [
      '[]',
      {
        name: 'string',
        count: 'int32',
        assignments: [
          '[]?',
          {
            brokerIds: 'int32[]',
          },
        ],
      },
    ],
    timeoutMs: 'int32',
    validateOnly: 'bool',
  },
  response: {
    throttleTimeMs: 'int32',
    results: [
      '[]',
      {
        name: 'string',
        errorCode: 'int16',
        errorMessage: 'string?',
      },
    ],
  },
} as const
