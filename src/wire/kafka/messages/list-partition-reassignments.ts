export const LIST_PARTITION_REASSIGNMENTS = {
  name: 'ListPartitionReassignments',
  key: 46,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    timeoutMs: 'int32 default=60000',
    topics: [
      '[]?',
      {
        name: 'string',
        partitionIndexes: 'int32[]',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          {
            partitionIndex: 'int32',
            replicas: 'int32[]',
            addingReplicas: 'int32[]',
            removingReplicas: 'int32[]',
          },
        ],
      },
    ],
  },
} as const
