export const ALTER_CLIENT_QUOTAS = {
  name: 'AlterClientQuotas',
  key: 49,
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    entries: [
      '[]',
      {
        entity: ['[]', { entityType: 'string', entityName: 'string?' }],
        ops: ['[]', { key: 'string', value: 'float64', remove: 'bool' }],
      },
    ],
    validateOnly: 'bool',
  },
  response: {
    throttleTimeMs: 'int32',
    entries: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
        entity: ['[]', { entityType: 'string', entityName: 'string?' }],
      },
    ],
  },
} as const
