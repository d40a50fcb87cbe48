export const ALTER_PARTITION_REASSIGNMENTS = {
  name: 'AlterPartitionReassignments',
  key: 45,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    timeoutMs: 'int32 default=60000',
    allowReplicationFactorChange: 'bool 1+ default=true',
    topics: [
      '[]',
      {
        name: 'string',
        partitions: ['[]', { partitionIndex: 'int32', replicas: 'int32[]?' }],
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    allowReplicationFactorChange: 'bool 1+ default=true',
    errorCode: 'int16',
    errorMessage: 'string?',
    responses: [
      '[]',
      {
        name: 'string',
        partitions: [
          '[]',
          { partitionIndex: 'int32', errorCode: 'int16', errorMessage: 'string?' },
        ],
      },
    ],
  },
} as const
