export const PRODUCE = {
  name: 'Produce',
  key: 0,
  versions: [0, 12],
  flexibleFrom: 9,
  request: {
    transactionalId: 'string? 3+',
    acks: 'int16',
    timeoutMs: 'int32',
    topicData: [
      '[]',
      {
        name: 'string',
        partitionData: [
          '[]',
          {
            index: 'int32',
            records: 'records?',
          },
        ],
      },
    ],
  },
  response: {
    responses: [
      '[]',
      {
        name: 'string',
        partitionResponses: [
          '[]',
          {
            index: 'int32',
            errorCode: 'int16',
            baseOffset: 'int64',
            logAppendTimeMs: 'int64 2+ default=-1',
            logStartOffset: 'int64 5+ default=-1',
            recordErrors: [
              '[] 8+',
              {
                batchIndex: 'int32',
                batchIndexErrorMessage: 'string?',
              },
            ],
            errorMessage: 'string? 8+',
            currentLeader: [
              '{} 10+ tag=0',
              {
                leaderId: 'int32 default=-1',
                leaderEpoch: 'int32 default=-1',
              },
            ],
          },
        ],
      },
    ],
    throttleTimeMs: 'int32 1+',
    nodeEndpoints: [
      '[] 10+ tag=0',
      {
        nodeId: 'int32',
        host: 'string',
        port: 'int32',
        rack: 'string?',
      },
    ],
  },
} as const
