export const OFFSET_FETCH = {
  name: 'OffsetFetch',
  key: 9,
  versions: [1, 9],
  flexibleFrom: 6,
  request: {
    groupId: 'string 1-7',
    topics: [
      '[]? 1-7 nullFrom=2',
      {
        name: 'string',
        partitionIndexes: 'int32[]',
      },
    ],
    groups: [
      '[] 8+',
      {
        groupId: 'string',
        memberId: 'string? 9+',
        memberEpoch: 'int32 9+ default=-1',
        topics: [
          '[]?',
          {
            name: 'string',
            partitionIndexes: 'int32[]',
          },
        ],
      },
    ],
    requireStable: 'bool 7+',
  },
  response: {
    throttleTimeMs: 'int32 3+',
    topics: [
      '[] 1-7',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            committedOffset: 'int64',
            committedLeaderEpoch: 'int32 5+ default=-1',
            metadata: 'string?',
            errorCode: 'int16',
          },
        ],
      },
    ],
    errorCode: 'int16 2-7',
    groups: [
      '[] 8+',
      {
        groupId: 'string',
        topics: [
          '[]',
          {
            name: 'string',
            partitions: [
              '[]',
              {
                partitionIndex: 'int32',
                committedOffset: 'int64',
                committedLeaderEpoch: 'int32 default=-1',
                metadata: 'string?',
                errorCode: 'int16',
              },
            ],
          },
        ],
        errorCode: 'int16',
      },
    ],
  },
} as const
