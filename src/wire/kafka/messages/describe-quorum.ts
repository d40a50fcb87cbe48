const REPLICA_STATE = {
  replicaId: 'int32',
  replicaDirectoryId: 'uuid 2+',
  logEndOffset: 'int64',
  lastFetchTimestamp: 'int64 1+ default=-1',
  lastCaughtUpTimestamp: 'int64 1+ default=-1',
} as const

export const DESCRIBE_QUORUM = {
  name: 'DescribeQuorum',
  key: 55,
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    topics: ['[]', { topicName: 'string', partitions: ['[]', { partitionIndex: 'int32' }] }],
  },
  response: {
    errorCode: 'int16',
    errorMessage: 'string? 2+',
    topics: [
      '[]',
      {
        topicName: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            errorCode: 'int16',
            errorMessage: 'string? 2+',
            leaderId: 'int32',
            leaderEpoch: 'int32',
            highWatermark: 'int64',
            currentVoters: ['[]', REPLICA_STATE],
            observers: ['[]', REPLICA_STATE],
          },
        ],
      },
    ],
    nodes: [
      '[] 2+',
      {
        nodeId: 'int32',
        // The port is unsigned, which makes no difference to a writer.
        listeners: ['[]', { name: 'string', host: 'string', port: 'int16' }],
      },
    ],
  },
} as const
