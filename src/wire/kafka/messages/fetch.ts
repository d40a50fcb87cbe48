export const FETCH = {
  name: 'Fetch',
  key: 1,
  versions: [4, 16],
  flexibleFrom: 12,
  request: {
    replicaId: 'int32 4-14 default=-1',
    maxWaitMs: 'int32',
    minBytes: 'int32',
    maxBytes: 'int32 default=2147483647',
    isolationLevel: 'int8',
    sessionId: 'int32 7+',
    sessionEpoch: 'int32 7+ default=-1',
    topics: [
      '[]',
      {
        topic: 'string 4-12',
        topicId: 'uuid 13+',
        partitions: [
          '[]',
          {
            partition: 'int32',
            currentLeaderEpoch: 'int32 9+ default=-1',
            fetchOffset: 'int64',
            lastFetchedEpoch: 'int32 12+ default=-1',
            logStartOffset: 'int64 5+ default=-1',
            partitionMaxBytes: 'int32',
          },
        ],
      },
    ],
    forgottenTopicsData: [
      '[] 7+',
      {
        topic: 'string 7-12',
        topicId: 'uuid 13+',
        partitions: 'int32[]',
      },
    ],
    rackId: 'string 11+',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16 7+',
    sessionId: 'int32 7+',
    responses: [
      '[]',
      {
        topic: 'string 4-12',
        topicId: 'uuid 13+',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            errorCode: 'int16',
            highWatermark: 'int64',
            lastStableOffset: 'int64 default=-1',
            logStartOffset: 'int64 5+ default=-1',
            divergingEpoch: [
              '{} 12+ tag=0',
              {
                epoch: 'int32 default=-1',
                endOffset: 'int64 default=-1',
              },
            ],
            currentLeader: [
              '{} 12+ tag=1',
              {
                leaderId: 'int32 default=-1',
                leaderEpoch: 'int32 default=-1',
              },
            ],
            abortedTransactions: [
              '[]?',
              {
                producerId: 'int64',
                firstOffset: 'int64',
              },
            ],
            preferredReadReplica: 'int32 11+ default=-1',
            records: 'records?',
          },
        ],
      },
    ],
    nodeEndpoints: [
      '[] 16+ tag=0',
      {
        nodeId: 'int32',
        host: 'string',
        port: 'int32',
        rack: 'string?',
      },
    ],
  },
} as const
