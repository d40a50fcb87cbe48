export const DESCRIBE_CLIENT_QUOTAS = {
  name: 'DescribeClientQuotas',
  key: 48,
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    components: ['[]', { entityType: 'string', matchType: 'int8', match: 'string?' }],
    strict: 'bool',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    entries: [
      '[]?',
      {
        entity: ['[]', { entityType: 'string', entityName: 'string?' }],
        values: ['[]', { key: 'string', value: 'float64' }],
      },
    ],
  },
} as const
