export const OFFSET_FOR_LEADER_EPOCH = {
  name: 'OffsetForLeaderEpoch',
  key: 23,
  versions: [2, 4],
  flexibleFrom: 4,
  request: {
    replicaId: 'int32 3+ default=-2',
    topics: [
      '[]',
      {
        topic: 'string',
        partitions: [
          '[]',
          {
            partition: 'int32',
            currentLeaderEpoch: 'int32 default=-1',
            leaderEpoch: 'int32',
          },
        ],
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    topics: [
      '[]',
      {
        topic: 'string',
        partitions: [
          '[]',
          {
            errorCode: 'int16',
            partition: 'int32',
            leaderEpoch: 'int32 default=-1',
            endOffset: 'int64 default=-1',
          },
        ],
      },
    ],
  },
} as const
