export const LIST_OFFSETS = {
  name: 'ListOffsets',
  key: 2,
  versions: [1, 8],
  flexibleFrom: 6,
  request: {
    replicaId: 'int32',
    isolationLevel: 'int8 2+',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            currentLeaderEpoch: 'int32 4+ default=-1',
            timestamp: 'int64',
          },
        ],
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32 2+',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            errorCode: 'int16',
            timestamp: 'int64 default=-1',
            offset: 'int64 default=-1',
            leaderEpoch: 'int32 4+ default=-1',
          },
        ],
      },
    ],
  },
} as const
