export const ALTER_CONFIGS = {
  name: 'AlterConfigs',
  key: 33,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    resources: [
      '[]',
      {
        resourceType: 'int8',
        resourceName: 'string',
        configs: [
          '[]',
          {
            name: 'string',
            value: 'string?',
          },
        ],
      },
    ],
    validateOnly: 'bool',
  },
  response: {
    throttleTimeMs: 'int32',
    responses: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
        resourceType: 'int8',
        resourceName: 'string',
      },
    ],
  },
} as const
