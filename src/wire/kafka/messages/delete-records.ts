export const DELETE_RECORDS = {
  name: 'DeleteRecords',
  key: 21,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            offset: 'int64',
          },
        ],
      },
    ],
    timeoutMs: 'int32',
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
            lowWatermark: 'int64',
            errorCode: 'int16',
          },
        ],
      },
    ],
  },
} as const
