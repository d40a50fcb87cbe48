export const ELECT_LEADERS = {
  name: 'ElectLeaders',
  key: 43,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    electionType: 'int8 1+',
    topicPartitions: ['[]?', { topic: 'string', partitions: 'int32[]' }],
    timeoutMs: 'int32 default=60000',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16 1+',
    replicaElectionResults: [
      '[]',
      {
        topic: 'string',
        partitionResult: [
          '[]',
          { partitionId: 'int32', errorCode: 'int16', errorMessage: 'string?' },
        ],
      },
    ],
  },
} as const
