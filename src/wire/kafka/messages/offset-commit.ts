export const OFFSET_COMMIT = {
  name: 'OffsetCommit',
  key: 8,
  versions: [1, 9],
  flexibleFrom: 8,
  request: {
    groupId: 'string',
    generationIdOrMemberEpoch: 'int32 default=-1',
    memberId: 'string',
    groupInstanceId: 'string? 7+',
    retentionTimeMs: 'int64 2-4 default=-1',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            committedOffset: 'int64',
            committedLeaderEpoch: 'int32 6+ default=-1',
            commitTimestamp: 'int64 1-1 default=-1',
            committedMetadata: 'string?',
          },
        ],
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32 3+',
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
