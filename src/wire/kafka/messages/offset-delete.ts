export const OFFSET_DELETE = {
  name: 'OffsetDelete',
  key: 47,
  versions: [0, 0],
  request: {
    groupId: 'string',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
          },
        ],
      },
    ],
  },
  response: {
    errorCode: 'int16',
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
          },
        ],
      },
    ],
  },
} as const
