export const DESCRIBE_LOG_DIRS = {
  name: 'DescribeLogDirs',
  key: 35,
  versions: [1, 4],
  flexibleFrom: 2,
  request: {
    topics: [
      '[]?',
      {
        topic: 'string',
        partitions: 'int32[]',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16 3+',
    results: [
      '[]',
      {
        errorCode: 'int16',
        logDir: 'string',
        topics: [
          '[]',
          {
            name: 'string',
            partitions: [
              '[]',
              {
                partitionIndex: 'int32',
                partitionSize: 'int64',
                offsetLag: 'int64',
                isFutureKey: 'bool',
              },
            ],
          },
        ],
        totalBytes: 'int64 4+ default=-1',
        usableBytes: 'int64 4+ default=-1',
      },
    ],
  },
} as const
