export const DESCRIBE_CLUSTER = {
  name: 'DescribeCluster',
  key: 60,
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    includeClusterAuthorizedOperations: 'bool',
    endpointType: 'int8 1+ default=1',
    includeFencedBrokers: 'bool 2+',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    endpointType: 'int8 1+ default=1',
    clusterId: 'string',
    controllerId: 'int32 default=-1',
    brokers: [
      '[]',
      {
        brokerId: 'int32',
        host: 'string',
        port: 'int32',
        rack: 'string?',
        isFenced: 'bool 2+',
      },
    ],
    clusterAuthorizedOperations: 'int32 default=-2147483648',
  },
} as const
